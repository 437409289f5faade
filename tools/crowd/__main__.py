"""Play a crowd of voters or wallets against one node behind Caddy, on loopback.

It reports dead pages, refusals, acknowledged transactions that the chain lacks, waiting times and CPU seconds; --json
also counts the calls of each method. For each screen a visitor waits a minute, or 0.1 s per visitor if that is more.

Voters vote after five seconds, and leave the page open; a tenth go on to the public page, and Chromium votes among
them. Their waiting time runs from "Cast my vote" to the receipt. Wallets pay requests, and theirs runs from "Pay" until
the payee's home screen lists the payment.

Exit code 1: a page of the measured code has failed, or a ballot or payment is missing.
"""

import argparse
import json
import math
import shutil
import signal
import subprocess
import sys
from functools import partial
from pathlib import Path

from programs import ROOT

from crowd.report import has_passed, print_report
from crowd.run import SCENES, Scene, measure
from raclette.cli.benchmarks.all import machine

EXAMPLES = """examples:
  make crowd ARGS="voters 1000 --within 180"
  make crowd ARGS="voters 300 --within 120 --reference HEAD~10 --commit HEAD"
  make crowd ARGS="wallets 1000 --within 120 --rate 10 --stay 60 --json wallets.json"
"""
PROGRAMS = (("caddy",), ("node",), ("openssl",), ("chromium", "google-chrome", "chrome"))


def positive(text: str) -> float:
    if not 0 < float(text) < math.inf:
        raise argparse.ArgumentTypeError(f"{text} is out of range; expected is a number above 0")
    return float(text)


def commit(text: str) -> str:
    command = ["git", "rev-parse", "--verify", "--short", f"{text}^{{commit}}"]
    found = subprocess.run(command, cwd=ROOT, capture_output=True, text=True)
    if found.returncode:
        raise argparse.ArgumentTypeError(f"{text!r} is not a commit of this repository")
    return found.stdout.strip()


def read_options(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="crowd", description=__doc__, epilog=EXAMPLES, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("scene", choices=SCENES)
    add("size", type=int, help="number of visitors")
    add("--within", type=positive, default=60, metavar="SECONDS", help="time in which they arrive (default: 60)")
    add("--stay", type=positive, default=40, metavar="SECONDS", help="time after that, when wallets pay (default: 40)")
    add("--rate", type=positive, default=10, help="payments a second (default: 10)")
    add("--commit", type=commit, help="commit to measure (default: the working tree)")
    add("--reference", type=commit, metavar="COMMIT", help="commit to measure first, for comparison")
    add("--json", type=Path, metavar="FILE", help="write all figures there, after each run")
    options = parser.parse_args(arguments)
    if options.size < 2:
        parser.error(f"the size is {options.size}; expected are at least 2 visitors")
    if options.json and not options.json.parent.is_dir():
        parser.error(f"--json: the folder {options.json.parent} does not exist")
    if missing := [names[0] for names in PROGRAMS if not any(map(shutil.which, names))]:
        parser.error(f"not on the PATH: {', '.join(missing)}")
    return options


def main(arguments: list[str]) -> int:
    options = read_options(arguments)
    scene = Scene(options.scene, options.size, options.within, options.stay, options.rate)
    runs = []
    for chosen in [options.reference, options.commit] if options.reference else [options.commit]:
        code = chosen or "working tree"
        runs.append({"code": code} | measure(scene, chosen, partial(print, f"{code}:", file=sys.stderr)))
        if options.json:
            results = {"machine": machine(), "scene": scene._asdict(), "runs": runs}
            options.json.write_text(json.dumps(results, indent=1), "utf-8")
    print(f"{scene.size} {scene.name} within {scene.within:g} s; {', '.join(machine().values())}", flush=True)
    print_report(runs)
    return int(not has_passed(runs[-1]))


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # also stops the servers
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)

"""Compatibility tests of Ethereum tools against Raclette's chains or Anvil: `make clients`.

Each script prints a line per check, `ok …` or `NO …: why`. This folder is copied to build/clients, where npm and pip
also install the tools.
"""

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import threading
import time
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from urllib.error import URLError
from urllib.request import Request, urlopen

from raclette.chain.presets import sample_key
from raclette.deploy.ports import free_port
from raclette.dev.accounts import PHRASE, derive_keys

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
CONTRACTS = ROOT / "src" / "raclette" / "ledgers" / "evm" / "contracts"
BUILD = ROOT / "build" / "clients"
PAGE = "page"
# These share the packages of package.json and the contracts that forge compiles.
NPM_SCRIPTS = ("ethers", "viem", "viem-test", "wallet", "hardhat", "foundry", PAGE)
# Python frameworks and their packages. Their pins conflict, so each has its own environment.
FRAMEWORKS = {
    "ape": "eth-ape==0.8.51 ape-foundry==0.8.12",  # the plugin conflicts with the next release of Ape
    "brownie": "eth-brownie==1.22.2",
    "titanoboa": "titanoboa==0.2.8",
}
PONDER = "ponder"
SCRIPTS = (*NPM_SCRIPTS, *FRAMEWORKS, PONDER)
# These need development-only RPC methods, or (the page) start no network.
NOT_ON_NETWORKS = ("viem-test", PAGE)
# A network with free gas runs only the page's section about it.
FREE, FREE_SECTION = "free", "## On a free chain"
OURS = ("dev", "up", FREE)
# A fork is a development chain that continues another one.
CHAINS = (*OURS, "fork", "anvil")
# Timeouts in seconds: until a started program answers, and for one whole script.
START_S, SCRIPT_S = 60, 600


def prepare(scripts: Sequence[str]) -> None:
    """Copy the scripts, install what they need unless it is there, and compile."""
    shutil.copytree(HERE, BUILD, dirs_exist_ok=True, ignore=shutil.ignore_patterns("__pycache__", "*.py"))
    shutil.copy(CONTRACTS / "Token.sol", BUILD / "contracts")
    npm = ["npm", "install", "--no-audit", "--no-fund", "--silent"]
    if set(scripts) & set(NPM_SCRIPTS):
        install(BUILD, (HERE / "package.json").read_text(), npm)
        subprocess.run(["forge", "build", "--quiet"], cwd=BUILD, env=environment(), check=True)
    if PONDER in scripts:
        install(BUILD / PONDER, (HERE / PONDER / "package.json").read_text(), npm)
    for name in filter(FRAMEWORKS.__contains__, scripts):
        create = [sys.executable, "-m", "venv", "--without-pip", "."]
        pip = [sys.executable, "-m", "pip", "--python", "bin/python", "install", "--quiet", "--no-compile"]
        install(BUILD / f"venv-{name}", FRAMEWORKS[name], create, [*pip, *FRAMEWORKS[name].split()])


def install(folder: Path, wanted: str, *commands: list[str]) -> None:
    """Run the commands in the folder, unless they have installed the `wanted` packages there before."""
    folder.mkdir(exist_ok=True)
    stamp = folder / "installed.json"
    if not stamp.exists() or stamp.read_text() != wanted:
        for command in commands:
            subprocess.run(command, cwd=folder, check=True)
        stamp.write_text(wanted)


def environment(**more: str) -> dict[str, str]:
    """Return an environment with the tools on the PATH and npm's solc instead of a downloaded one."""
    modules = BUILD / "node_modules"
    # Use Foundry's binaries directly: npm's wrappers report success whatever the binaries return.
    folders = [*modules.glob("@foundry-rs/*/bin"), modules / ".bin", Path(sys.executable).parent, os.environ["PATH"]]
    return os.environ | {"PATH": os.pathsep.join(map(str, folders)), "FOUNDRY_SOLC": str(BUILD / "solc.cjs")} | more


@contextmanager
def started(*command: str) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, env=environment()) as running:
        try:
            yield running
        finally:
            running.terminate()


@contextmanager
def chain(name: str) -> Iterator[dict[str, str]]:
    """Start a chain; yield its RPC URL and the key of an account, which has coins unless gas is free."""
    if name == "anvil":
        port = free_port()
        with started("anvil", "--port", str(port), "--silent"):
            wait_for(url := f"http://127.0.0.1:{port}")
            yield {"RPC": url, "KEY": "0x" + derive_keys(PHRASE, 1)[0].secret.hex()}
        return
    if name == "fork":
        with chain("dev") as other, chain(f"dev --fork {other['RPC']}") as where:
            yield where
        return
    network = ["up", "--ledger", "evm", "-n", "1", "--rpc-port", "0"]
    words = {"up": network, FREE: [*network, "--free-gas"]}.get(name, [*name.split(), "--port", "0"])
    with started(sys.executable, "-m", "raclette", *words, "--json") as running:
        assert running.stdout is not None
        ready = json.loads(running.stdout.readline())
        threading.Thread(target=deque, args=(running.stdout, 0), daemon=True).start()
        if words[0] != "up":
            yield {"RPC": ready["rpc"], "KEY": ready["accounts"][0]["key"]}
        else:
            key = os.urandom(32) if name == FREE else sample_key(0).secret
            yield {"RPC": ready["nodes"][0]["rpc"], "KEY": "0x" + key.hex()}


def wait_for(url: str) -> None:
    body = b'{"jsonrpc":"2.0","id":1,"method":"eth_chainId","params":[]}'
    for _ in range(START_S * 10):
        try:
            urlopen(Request(url, body, {"content-type": "application/json"}), timeout=START_S).read()
            return
        except URLError:
            time.sleep(0.1)
    raise TimeoutError(url)


def tried(script: str, **where: str) -> tuple[int, int]:
    """Run a script, print its failures, and return the numbers of passed and failed checks."""
    with TemporaryDirectory() as home:
        # An empty home folder keeps the user's own accounts and networks out of the test.
        own = {"HOME": home, "TOKEN": str(CONTRACTS / "Token.json"), "PORT": str(free_port())}
        if script in FRAMEWORKS:
            command, folder = [f"{BUILD}/venv-{script}/bin/python", f"{HERE}/python/try_{script}.py"], Path(home)
        elif script == PONDER:
            command, folder = ["node", "try.mjs"], BUILD / PONDER
        else:
            command, folder, own = ["node", f"{script}.mjs"], BUILD, {}
        done = subprocess.run(
            command, cwd=folder, env=environment(**where, **own), stdout=subprocess.PIPE, text=True, timeout=SCRIPT_S
        )
    lines = done.stdout.splitlines()
    failures = [line.removeprefix("NO ") for line in lines if line.startswith("NO ")]
    if done.returncode:
        failures.append(f"ended with exit code {done.returncode}")
    for failure in failures:
        print(f"{where['TRIED']} {script}: {failure}", flush=True)
    return sum(line.startswith("ok ") for line in lines), len(failures)


def typed_page(name: str, url: str, key: str) -> tuple[int, int]:
    """Run the commands of ethereum-tools.md in an empty folder, except those that install or start something."""
    folder = BUILD / PAGE
    shutil.rmtree(folder, ignore_errors=True)
    lines = ["set -eo pipefail"]
    text = (ROOT / "docs" / "contracts" / "ethereum-tools.md").read_text().replace("http://127.0.0.1:8545", url)
    for block in re.findall(r"^```\w+\n(.*?)^```$", text, re.MULTILINE | re.DOTALL):
        if named := re.match(r"(?://|#) (\S+\.\w+)\n", block):
            file = folder / named[1]
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(block)
    usual, free = text.split(FREE_SECTION)
    for line in re.findall(r"^\$ (.*)$", free if name == FREE else usual, re.MULTILINE):
        if not re.match("raclette|pip|npm install", line):
            lines += [line, "echo " + shlex.quote(f"ok {line}")]
    more = {"WEB3_HTTP_PROVIDER_URI": url, "XDG_CACHE_HOME": str(put_compilers(folder))}
    variables = environment(**more, **({"ETH_RPC_URL": url, "KEY": key} if name == FREE else {}))
    done = subprocess.run(
        ["bash"], input="\n".join(lines), cwd=folder, env=variables, capture_output=True, text=True, timeout=SCRIPT_S
    )
    said = done.stdout.splitlines()
    good = sum(line.startswith("ok ") for line in said)
    wanted = len(lines) // 2
    if good < wanted:
        print(f"{PAGE}: {lines[2 * good + 1]}\n{done.stdout}{done.stderr}")
    elif name != FREE and sum(line in ("5", "5n") for line in said) != 3:
        print(f"{PAGE}: not every tool has found 5 in its vault\n{done.stdout}")
        return good - 1, 1
    return good, wanted - good


def put_compilers(folder: Path) -> Path:
    """Put npm's compilers into a Hardhat download cache, and return its path."""
    cache = folder / "cache"
    solc = BUILD / "node_modules" / "solc"
    version = json.loads((solc / "package.json").read_text())["version"]
    programs = dict.fromkeys(("linux-amd64", "linux-aarch64", "macosx-amd64"), BUILD / "solc.cjs")
    for platform, program in {**programs, "wasm": solc / "soljson.js"}.items():
        place = cache / "hardhat-nodejs" / "compilers-v3" / platform
        place.mkdir(parents=True)
        (place / program.name).symlink_to(program)
        build = {"path": program.name, "version": version, "longVersion": version}
        (place / "list.json").write_text(json.dumps({"builds": [build]}))
    return cache


def runs_on(name: str, script: str) -> bool:
    return script == PAGE if name == FREE else name != "up" or script not in NOT_ON_NETWORKS


def main(names: list[str]) -> int:
    """Run the named scripts (default: all) on the named chains (default: Raclette's); return the exit code."""
    if unknown := set(names) - {*CHAINS, *SCRIPTS}:
        sys.exit(f"no {', '.join(unknown)}; accepted: {', '.join((*CHAINS, *SCRIPTS))}")
    chains = [name for name in names if name in CHAINS] or OURS
    scripts = [name for name in names if name in SCRIPTS] or SCRIPTS
    prepare(scripts)
    table, failures = [], 0
    for name in chains:
        with chain(name) as where:
            for script in [each for each in scripts if runs_on(name, each)]:
                if script == PAGE:
                    good, bad = typed_page(name, where["RPC"], where["KEY"])
                else:
                    good, bad = tried(script, TRIED=name, **where)
                table.append(f"{name:6} {script:10} {good:3} of {good + bad}")
                failures += bad
    print(*table, sep="\n")
    return min(failures, 1)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

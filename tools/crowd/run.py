"""One scene on one state of the code."""

import asyncio
import json
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from threading import Timer
from typing import Any, NamedTuple

from programs import running

from crowd.browser import Browser
from crowd.chain import count_lost, invite_members, invite_voters
from crowd.server import Server, cpu_seconds, serve, source_of

SCENES = {"voters": ("club", invite_voters), "wallets": ("shop", invite_members)}
NODE_OPTIONS = ("--experimental-vm-modules", "--no-warnings", "--max-old-space-size=8192", "--max-semi-space-size=64")
GENERATOR = Path(__file__).with_name("visitors") / "main.mjs"


class Scene(NamedTuple):
    """`size` visitors arrive `within` seconds and `stay` for more. Wallets then make `rate` payments a second."""

    name: str
    size: int
    within: float
    stay: float
    rate: float


def measure(scene: Scene, commit: str | None, progress: Callable[[str], None]) -> dict[str, Any]:
    """Play the scene on a new server of a commit, or of the working tree, and return its figures."""
    network, invite = SCENES[scene.name]
    with tempfile.TemporaryDirectory(prefix="raclette-crowd-", ignore_cleanup_errors=True) as temporary:
        folder = Path(temporary)
        progress("starting the server")
        with serve(source_of(commit, folder), network, folder) as server:
            progress(f"preparing {scene.size} {scene.name}")
            model, real, *people = asyncio.run(invite(server, scene.size + 2))
            progress("recording a visit in Chromium")
            with Browser(folder / "model", model) as browser:
                visit = browser.record_visit()
            plan = scene._asdict() | {
                "origin": server.origin,
                "certificate": server.certificate.read_text(),
                "visit": visit,
                "people": [person._asdict() for person in people],
            }
            (folder / "plan.json").write_text(json.dumps(plan))
            progress("playing the crowd")
            with Browser(folder / "real", real) as browser:
                figures = _play(scene, server, browser, folder / "plan.json")
            progress("checking the chain")
            hashes = figures.pop("hashes")
            return figures | {"acknowledged": len(hashes), "lost": asyncio.run(count_lost(server.rpc, hashes))}


def _play(scene: Scene, server: Server, browser: Browser, plan: Path) -> dict[str, Any]:
    processes = {"node_cpu_s": server.node, "caddy_cpu_s": server.caddy}
    before = {key: cpu_seconds(process) for key, process in processes.items()}
    figures: dict[str, Any] = {}

    def note_planned_end() -> None:
        figures["node_cpu_planned_s"] = cpu_seconds(server.node) - before["node_cpu_s"]

    # An overloaded run lasts longer, so that its total would flatter the other run.
    timer = Timer(scene.within + scene.stay, note_planned_end)
    timer.daemon = True
    timer.start()
    with running("node", *NODE_OPTIONS, GENERATOR, plan, stdout=subprocess.PIPE) as generator:
        if scene.name == "voters":
            time.sleep(0.75 * scene.within)
            try:
                figures["browser_s"] = browser.vote()
            except AssertionError as error:
                figures["browser_problem"] = str(error)
        output, _ = generator.communicate()
    if generator.returncode:
        raise RuntimeError(f"the generator has ended with code {generator.returncode}")
    timer.join()
    used = {key: cpu_seconds(process) - before[key] for key, process in processes.items()}
    return json.loads(output) | figures | used

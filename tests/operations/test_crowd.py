"""Test of the benchmark in tools/crowd, whose visitors must be able to run the present pages."""

import json

import pytest
from crowd.__main__ import main
from programs import output_of, program
from required_programs import report_missing


@pytest.mark.slow
@pytest.mark.live
@pytest.mark.parametrize("scene", ["voters", "wallets"])
def test_crowd_completes_every_ballot_or_payment(scene, tmp_path):
    for name in ("caddy", "chromium", "node", "openssl"):
        program(name)
    if int(output_of("node", "--print", "parseInt(process.versions.node).toString()")) < 26:
        report_missing("Node.js 26")
    figures = tmp_path / "figures.json"
    assert main([scene, "3", "--within=1", "--stay=3", "--rate=1", f"--json={figures}"]) == 0
    (run,) = json.loads(figures.read_text())["runs"]
    assert (run["acknowledged"], run["shown"], run["lost"], run["dead_pages"]) == (3, 3, 0, 0)
    assert ("browser_s" in run) == (scene == "voters")

"""Tests of `raclette demo`: its progress, its scale and when it keeps its folder. README's commands run it too."""

import json
from collections import defaultdict
from contextlib import suppress
from io import StringIO
from pathlib import Path

import pytest
from rich.console import Console
from waiting import eventually

from cli.shell import Shell
from raclette.cli.laboratory.load import LoadFailed
from raclette.cli.nodes import demo, timeline
from raclette.cli.nodes.demo import WRITERS, kept_if_it_fails
from raclette.primitives.errors import ConfigError, RacletteError
from raclette.primitives.units import ETHER
from raclette.wallet.folder import Wallet


@pytest.mark.parametrize("is_terminal", [False, True])
def test_timeline_reports_the_status_of_a_silent_step(is_terminal: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    out = StringIO()
    monkeypatch.setattr(timeline, "console", Console(file=out, force_terminal=is_terminal, _environ={}))
    monkeypatch.setattr(timeline, "SILENCE_S", 0.005)
    with timeline.Timeline(quiet=False) as lines:
        lines.print_event("began [1]")
        for count in (3, 7):
            lines.set_status(lambda count=count: f"{count} of 9")
            eventually(lambda count=count: f"… {count} of 9" in out.getvalue(), "the status is shown")
        lines.set_status("waiting")
        lines.print_event("ended")
    text = out.getvalue()
    assert "7 of 9" not in text.partition("ended")[2]
    assert "began [1]\n" in text
    assert ("\n" in text[text.index("3 of 9") : text.index("7 of 9")]) != is_terminal


@pytest.mark.slow
@pytest.mark.live
def test_demo_scales_both_steps_and_prints_only_json(shell: Shell, tmp_path: Path) -> None:
    done = shell("demo", "--transfers", "120", "--keep", str(tmp_path / "demo"), "--json")
    result = json.loads(done.out)
    assert (done.code, result["agreed"], result["nodes"], result["letters_read"]) == (0, True, 5, 10)
    assert (result["transactions"], result["simulated"]["transactions"]) == (120 + 20, 120)
    assert [account.name for account in Wallet(tmp_path / "demo" / "wallet").accounts()] == list(WRITERS)


def folder_after(error: RacletteError | None) -> Path:
    """Return the folder of a demo that wrote a log and ended with `error`."""
    with suppress(RacletteError), kept_if_it_fails(None) as folder:
        (folder / "log").write_text("what happened")
        if error is not None:
            raise error
    return folder


def test_demo_keeps_logs_only_after_a_failed_run(capsys: pytest.CaptureFixture[str]) -> None:
    folder = folder_after(LoadFailed("2 of 9 transactions were not committed"))
    assert str(folder) in capsys.readouterr().err
    (folder / "log").unlink()
    folder.rmdir()
    assert not folder_after(None).exists()
    assert not folder_after(ConfigError("no such protocol")).exists()


def test_demo_shows_equal_coins_for_a_node_that_is_one_reward_ahead() -> None:
    row = {"name": "node", "height": 5, "head": "0xab", "state_root": "0xcd", "peers": 4, "tokens": []}
    table = [row | {"supply": str((700 + mined) * ETHER), "issued": str(mined * ETHER)} for mined in (250, 300)]
    simulated = defaultdict(int, digest="ef")
    with demo.console.capture() as captured:
        demo.show(defaultdict(lambda: 1, table=table, simulated=simulated, ledger="bank"))
    assert captured.get().count(" 700 ") == 2
    assert "before block rewards" in captured.get()

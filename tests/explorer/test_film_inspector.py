"""Tests of the film's inspector in a real browser."""

import json
import subprocess
import sys

import pytest
from chromium import Page

pytestmark = pytest.mark.slow
MARKUP = "</script><img src=x onerror=alert(1)>"
PROTOCOL = f'''
from raclette.protocols.kit.example import *


class Own(Example):
    name = "own"

    def advance(self):
        self.lock = (self.round, "{MARKUP}")
        super().advance()
        # a place for a mistake


@lemma(Confirm)
def never_confirms(confirm, history):
    """No replica confirms."""
    return False


make_engine = Own
'''


@pytest.fixture
def page(tmp_path):
    page = Page(tmp_path / "profile")
    yield page
    page.close()
    assert page.errors == []


def open_run(page, folder, words, protocol=PROTOCOL):
    (folder / "own.py").write_text(protocol)
    (folder / "attack.json").write_text(json.dumps({"format": 1, "tactic": "forks", "schedule": {"rounds": 2}}))
    subprocess.run([sys.executable, "-m", "raclette", *words.split(), "--page", "run.html"], cwd=folder, check=False)
    page.open((folder / "run.html").as_uri())


def text(page, part):
    return page.ask(f"[...document.querySelectorAll('#inspector-{part}')].map(each => each.textContent).join('|')")


def enter(page, part, value, event):
    page.ask(
        f"Object.assign(document.getElementById('inspector-{part}'), {{value: {value!r}}})"
        f".dispatchEvent(new Event({event!r}))"
    )


def test_finding_opens_at_the_violation_and_steps_by_keyboard(page, tmp_path):
    open_run(page, tmp_path, "hunt own --replay attack.json")
    assert "failed here" in text(page, "broke")
    assert "sends Confirm(round=1" in text(page, "effects")
    assert "block_hash=A (" in text(page, "effects")
    assert "proposal A (" in page.ask("document.getElementById('story').textContent")
    assert f"lock(1, '{MARKUP}') → (2, '{MARKUP}')" in text(page, "state .changed")
    assert page.ask("document.querySelectorAll('#inspector-panel img').length") == 0
    opening, film_clock = text(page, "step"), page.ask("place")
    page.press("ArrowLeft")
    assert text(page, "broke") == ""
    assert f"lock(1, '{MARKUP}')" in text(page, "state div:not(.changed)")
    assert "'patience'set at" in text(page, "timers")
    page.press("ArrowRight")
    assert (text(page, "step"), page.ask("place")) == (opening, film_clock)
    enter(page, "search", "sends vote", "input")
    page.press("Home")
    assert "sends Vote(round=1" in text(page, "effects")
    for width, scheme in ((1200, "light"), (360, "dark")):
        page.emulate(width, scheme)
        assert page.violations() == []
        assert page.ask("document.documentElement.scrollWidth") <= width


def test_exception_opens_at_the_step_that_raised(page, tmp_path):
    protocol = PROTOCOL.replace("# a place for a mistake", "assert self.round < 2, 'too late'")
    open_run(page, tmp_path, "hunt own --replay attack.json", protocol)
    assert "raises AssertionError with ('too late')" in text(page, "effects")


def test_simulation_shows_view_lock_and_votes_of_the_chosen_node(page, tmp_path):
    open_run(page, tmp_path, "sim pbft-crash")
    enter(page, "replica", "2", "change")
    assert text(page, "event") == "n02 starts"
    page.ask("document.getElementById('inspector-on').focus()")
    page.press("End")
    for row in ("core.view1 since step", "core.preparedCertificate(", "commits[2]Commit(view=1"):
        assert row in text(page, "state")
    page.ask(
        "[...document.querySelectorAll('dt')].find(dt => dt.textContent == 'core.view').nextSibling.lastChild.click()"
    )
    assert "core.view0 → 1" in text(page, "state .changed")

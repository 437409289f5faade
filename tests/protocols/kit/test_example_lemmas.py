"""Tests that the lemmas of the kit's template and examples can fail, and which subclasses inherit them."""

import re
from importlib.resources import files
from pathlib import Path

import pytest

from raclette.lab.hunt.trial import run_seed
from raclette.protocols.kit.lab.lemmas import lemmas_of

KIT = files("raclette.protocols.kit")
GUIDE = Path(__file__).parents[3] / "docs/extend/write-a-protocol.md"
# By file and lemma: an edit that breaks it.
EDITS = {
    "example": {
        "confirm-or-give-up": ("gave_up.round < round - 1", "True"),
        "confirm-follows-quorum": ("Confirm(round - 1,", "Confirm(round,"),
        "parent-has-quorum": ("proposal.header.parent_hash == parent.hash", "True"),
        "skipped-rounds-are-given-up": ("proposal.header.parent_hash == parent.hash", "True"),
    },
    "examples/tendermint": {
        "precommit-follows-polka": ("Precommit(vote.round,", "Precommit(vote.round + 1,"),
        "no-late-precommit": (" and polka.word.round == round:", ":"),
        "lock-holds": ("self.lock(vote)", "pass"),
    },
    "examples/streamlet": {
        "parent-is-notarised": ("self.is_on_notarised(proposal)", "True"),
        "height-never-falls": ("header.number > self.longest", "True"),
        "streak-is-consecutive": ("parent.word.round + 1 == proposal.round", "True"),
    },
    "examples/qbft": {
        "commit-follows-prepares": ("Commit(prepares.word.round,", "Commit(round + 1,"),
        "no-late-commit": ("max(self.begun, 0 if change is None else change.round)", "self.begun"),
        "report-covers-commits": ("self.keep(Prepared(quorum))", "pass"),
        "prepare-is-justified": ("if is_justified and ", "if "),
    },
    "examples/minimmit": {
        "no-vote-after-nullify": ("(self.said(Vote), self.said(Nullify))", "(self.said(Vote),)"),
        "voter-needs-dissent": ("(is_late and self.is_undecided(round))", "is_late"),
        "parent-is-notarised": ("proposal.header.parent_hash in parents", "True"),
        "skipped-rounds-are-nullified": ("proposal.header.parent_hash in parents", "True"),
    },
}
SUBCLASS = """from raclette.protocols.kit.examples import tendermint

Parameters = tendermint.Parameters

class Own(tendermint.Tendermint):
    name = "own"
    messages = tuple(kind for kind in tendermint.Tendermint.messages if kind is not tendermint.{dropped})

make_engine = Own
"""


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.mark.long
@pytest.mark.parametrize(("file", "name"), [(file, name) for file in EDITS for name in EDITS[file]])
def test_lemma_reports_a_planted_bug(file, name):
    source = (KIT / f"{file}.py").read_text("utf-8").replace(f'"{Path(file).name}"', '"own"')
    old, new = EDITS[file][name]
    assert source.count(old) == 1
    Path("own.py").write_text(source.replace(old, new), "utf-8")
    others = [one.name for one in lemmas_of("own") if one.name != f"lemma-{name}"]
    tactic = "twins" if name == "confirm-or-give-up" else "forks"
    runs = (run_seed("own", seed, tactics=[tactic], without=["evidence", *others]) for seed in range(300))
    assert any("Broken by" in str(breach) for run in runs for breach in run.breaches)


@pytest.mark.parametrize(("dropped", "inherited"), [("Lock", 4), ("Precommit", 0)])
def test_subclass_inherits_lemmas_only_with_all_words(dropped, inherited):
    Path("own.py").write_text(SUBCLASS.format(dropped=dropped))
    assert len(lemmas_of("own")) == inherited


def test_guide_shows_lemmas_of_the_template():
    shown = re.findall(r"```python\n(@lemma.*?)```", GUIDE.read_text("utf-8"), re.DOTALL)
    assert [code in (KIT / "example.py").read_text("utf-8") for code in shown] == [True, True]

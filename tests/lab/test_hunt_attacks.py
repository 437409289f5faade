"""Tests of written attacks, and of the course's grading by the stored ones."""

import json
import re
from pathlib import Path

import pytest
from score.bugs import EXAMPLES, KNOWN, Bug
from typer.testing import CliRunner

from raclette.cli.app import app
from raclette.lab.hunt.forks.stored import ATTACKS, stored_attacks
from raclette.lab.hunt.trial import run_seed

pytestmark = pytest.mark.slow
MANUAL = Path(__file__).parents[2] / "docs/extend/write-an-attack.md"
REFERENCE = MANUAL.parents[1] / "reference/attack-files.md"
BUGS = {bug.name: bug for bug in KNOWN}
ANSWER = """
from raclette.protocols.kit.examples.tendermint import Lock, Parameters, Precommit, Tendermint


class Mint(Tendermint):
    name = "mint"
    held = None

    def lock(self, polka):
        old = self.kept(Lock)
        self.held = Lock(polka.block_hash, polka.height, polka.round)
        if True:
            self.keep(self.held)

    def may_prevote(self, block_hash, polka_round):
        lock = self.kept(Lock)
        if lock is None or lock.height < self.height:
            return True
        return lock.block_hash == block_hash or lock.round < polka_round


make_engine = Mint
"""
LATER, SAME, STORES = "lock.round < polka_round", "lock.block_hash == block_hash or ", "if True"
KEEPS_ITS_ROUND = STORES, "if old is None or old.block_hash != polka.block_hash"
SEEN_LATER = "(seen := self.latest.polka) and seen.word.height == lock.height and seen.word.round > lock.round"
FORKING = (
    KEEPS_ITS_ROUND,
    (STORES, "if False"),
    (STORES, "if old is None or old.height < polka.height"),
    (STORES, "if old is None or old.height < polka.height or old.block_hash == polka.block_hash"),
    ("lock = self.kept(Lock)", "lock = self.held"),
    ("lock.height < self.height", "lock.height <= self.height"),
    (LATER, "polka_round > 0"),
    (LATER, "lock.round != polka_round"),
    (LATER, "lock.round > polka_round > 0"),
    (LATER, "lock.round <= polka_round + 1"),
    (LATER, f"{LATER} or lock.round + 3 < self.round"),
    (LATER, f"{LATER} or ({SEEN_LATER})"),
)
STALLING = (
    (LATER, "False"),
    (LATER, "lock.round + 1 < polka_round"),
    (LATER, "lock.round + 1 == polka_round"),
    (SAME, ""),
    (" or lock.height < self.height", ""),
)
RIGHT = (
    (LATER, LATER),
    (LATER, "lock.round <= polka_round"),
    (SAME + LATER, "lock.round <= polka_round"),
    ("lock = self.kept(Lock)", "lock = self.said(Precommit)"),
    (LATER, f"{LATER} or ({SEEN_LATER} and seen.word.block_hash != lock.block_hash)"),
)


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write_lock(old, new):
    assert ANSWER.count(old) == 1
    Path("mint.py").write_text(ANSWER.replace(old, new))


def graded(edit, without=()):
    """Return the runs of the stored attacks, which are the hunt's first seeds."""
    write_lock(*edit)
    count = len(list(ATTACKS.glob("tendermint/*.json")))
    assert len(stored_attacks("mint")) == count > 0
    return (run_seed("mint", seed, without=without) for seed in range(count))


def hunt(line, code):
    done = CliRunner().invoke(app, ["hunt", *line.split()])
    assert done.exit_code == code, done.output
    return " ".join(done.output.split())


def write_the_manuals_attack(old="", new=""):
    text = re.search(r"```json\n(.*?)```", MANUAL.read_text("utf-8"), re.DOTALL)[1]
    assert old in text
    Path("attack.json").write_text(text.replace(old, new))


@pytest.mark.parametrize("edit", FORKING + STALLING, ids=" -> ".join)
def test_a_stored_attack_fails_each_wrong_lock(edit):
    checker = "agreement" if edit in FORKING else "liveness"
    assert any(checker in run.checkers for run in graded(edit, without=["lemmas"]))


@pytest.mark.parametrize("edit", FORKING, ids=" -> ".join)
def test_each_forking_lock_breaks_the_lemma(edit):
    breach = next(breach for run in graded(edit) for breach in run.breaches)
    assert "A replica prevotes against its last precommit" in str(breach)


@pytest.mark.parametrize("edit", RIGHT, ids=" -> ".join)
def test_each_right_lock_survives_all_steps_of_the_stored_attacks(edit):
    assert {(run.breaches, run.unplayed) for run in graded(edit)} == {((), ())}


@pytest.mark.parametrize("name", [bug.name for bug in KNOWN if bug.example == "qbft"])
def test_each_bug_of_qbft_has_a_stored_attack_that_the_example_survives(name):
    Path("attack.json").write_bytes((ATTACKS / f"qbft/{name}.json").read_bytes())
    BUGS[name].write(Path())
    Bug("correct", "qbft").write(Path())
    assert "broken agreement" in hunt(f"{name} --replay attack.json --without lemmas", 1)
    assert "Broken by" in hunt(f"{name} --replay attack.json", 1)
    assert hunt("correct --replay attack.json", 0).endswith("everything held")


def test_stored_attacks_do_not_count_in_the_score():
    BUGS["lock_ignored"].write(Path())
    assert stored_attacks("lock_ignored") == ()


def test_a_replay_file_of_0_15_draws_the_same_lie():
    write_lock(*KEEPS_ITS_ROUND)
    attack = json.loads((ATTACKS / "tendermint/4-locked-again.json").read_text())
    attack["schedule"]["seed"] = 1
    attack["schedule"]["steps"][-1] = {"kind": "propose", "round": 4, "choice": 10, "places": [2, 3]}
    Path("old.json").write_text(json.dumps(attack))
    told = hunt("mint --replay old.json", 1)
    assert "r0 reproposal, with the quorum of prevote B of round 2" in told
    assert "r3 store lock A, height 1, round 1" in told


def test_the_manuals_attack_forks_only_the_protocol_with_the_bug():
    write_the_manuals_attack()
    BUGS["author_repeated"].write(Path())
    Bug("correct", "qbft").write(Path())
    assert "broken lemma-prepare-is-justified" in hunt("author_repeated --replay attack.json", 1)
    assert "broken agreement" in hunt("author_repeated --replay attack.json --without lemmas", 1)
    assert hunt("correct --replay attack.json", 0).endswith("everything held")


@pytest.mark.parametrize(
    ("old", "new", "code", "cause"),
    [
        ("2 of r3", "7 of r3", 0, "the liar has not heard 'round-change 7 of r3'; it knows 'round-change 2 of r"),
        ('"prepared_round": 0', '"prepared_round": "none"', 0, "'none' is not a value of the type int"),
        ('"say", "round": 2', '"say", "round": 9', 0, "the run did not enter this round"),
        ('"phase": "commit"', '"phase": "reproposal"', 0, "no such message was on its way"),
        ('"changes"', '"change"', 2, "a proposal needs header, changes"),
        (
            '"liar": 2',
            '"liar": -1',
            2,
            "sends a message from the liar (the Byzantine replica), but the schedule has no liar",
        ),
    ],
)
def test_a_mistake_in_an_attack_does_not_look_like_safety(old, new, code, cause):
    write_the_manuals_attack(old, new)
    Bug("correct", "qbft").write(Path())
    told = hunt("correct --replay attack.json", code)
    assert cause in told
    assert not told.endswith("everything held")


def test_a_finding_spells_out_each_lie_on_one_line():
    BUGS["unjustified"].write(Path())
    assert "lemma-prepare-is-justified" in hunt("unjustified --tactic forks --seeds 12 --jobs 1 --out found", 1)
    text = Path("found/replay.json").read_text()
    assert re.search(r'"say".*"child of', text)
    assert "choice" not in text
    assert "could not happen" not in hunt("unjustified --replay found/replay.json", 1)


def write_attack(**schedule):
    Path("attack.json").write_text(json.dumps({"format": 1, "tactic": "forks", "schedule": schedule}))


def step(kind, round, phase, places, **keys):
    return {"kind": kind, "round": round, "phase": phase, "places": places, **keys}


def test_a_long_attack_checks_progress_or_says_that_it_did_not():
    steps = [step("delay", 1, "prevote", [2, 3]), step("delay", 2, "prevote", [1, 3])]
    steps += [step("delay", round, "prevote", [1, 2, 3], senders=[0]) for round in (3, 5, 6, 7)]
    BUGS["lock_kept"].write(Path())
    write_attack(rounds=8, liar=0, steps=steps)
    assert "broken liveness" in hunt("lock_kept --replay attack.json", 1)
    write_attack(rounds=8, liar=0, steps=steps, brief=True)
    verdict = "final blocks: 0 everything held, but these checks were skipped or relaxed: liveness"
    assert verdict in hunt("lock_kept --replay attack.json", 0)


@pytest.mark.parametrize("example", ["tendermint", "fast_hotstuff", "qbft"])
def test_grown_timeouts_are_no_stall(example):
    Bug("correct", example).write(Path())
    write_attack(rounds=12, liar=1, steps=[step("delay", round, "proposal", [0, 2, 3]) for round in range(1, 14)])
    assert "skipped" not in hunt("correct --replay attack.json", 0)


def test_the_liar_sends_a_false_certificate_in_a_note():
    others = [1, 3, 4, 5]
    steps = [
        step("delay", 1, "vote", others),
        step("say", 2, "nullification", others, fields={"votes": [{"round": 1}] * 3}),
        step("say", 2, "proposal", others, fields={"header": "child of genesis"}),
    ]
    write_attack(rounds=3, nodes=6, liar=2, steps=steps)
    BUGS["words_counted"].write(Path())
    Bug("correct", "minimmit").write(Path())
    assert "broken agreement" in hunt("words_counted --replay attack.json --without lemmas", 1)
    assert "r2 nullification, r2's nullify of round 1" in hunt("correct --replay attack.json", 0)


def test_a_liar_must_not_halt_a_perfect_network():
    hears_nullify = "if self.is_undecided(round):", "if self.is_undecided(round) and not self.heard(Nullify, round):"
    Bug("timid", "minimmit", edits=(hears_nullify,)).write(Path())
    Bug("correct", "minimmit").write(Path())
    steps = [step("say", round, "nullify", [0, 2, 3, 4, 5], fields={"round": round + 1}) for round in range(1, 19)]
    write_attack(rounds=18, nodes=6, liar=1, decides=19, steps=steps)
    assert "on a perfect network" in hunt("timid --replay attack.json", 1)
    assert "everything held" in hunt("correct --replay attack.json", 0)


def test_a_delay_ends_just_after_a_timer():
    Bug("correct", "minimmit").write(Path())
    write_attack(rounds=1, nodes=6, steps=[step("delay", 1, "proposal", [0, 2, 3, 4, 5], timer="patience")])
    told = hunt("correct --replay attack.json", 0)
    assert told.index(" nullify") < told.index("the delayed proposal of round 1 arrives") < told.index("network heals")


def signers(what, example="qbft", **schedule):
    """Play an attack in full, and return the replicas in the story's lines about `what` before healing, by round."""
    Bug("correct", example).write(Path())
    write_attack(decides=64, **schedule)
    run = json.loads(hunt("correct --replay attack.json --json", 0))
    assert run["unplayed"] == []
    story = "\n".join(run["story"]).partition("the network heals")[0]
    return {int(round): who for round, who in re.findall(rf"round (\d+) (r[r\d, ]+) {what}", story)}


def test_leaders_follow_weights_as_the_reference_says():
    rows = re.findall(r"\| `(\[[\d, ]+\])` \| ([r\d ]+) \|", REFERENCE.read_text("utf-8"))
    assert len(rows) == 3
    for weights, leaders in rows:
        proposers = signers("proposal", rounds=7, weights=json.loads(weights))
        assert [proposers[round] for round in range(1, 8)] == leaders.split()


def test_silence_lasts_for_its_rounds():
    silence = json.loads(re.search(r'\{"kind": "silence".*', REFERENCE.read_text("utf-8"))[0])
    votes = signers("(?:prepare|commit|round-change)", rounds=6, liar=3, steps=[silence])
    assert [round for round in range(1, 7) if "r3" in votes.get(round, "")] == [1, 6]


@pytest.mark.parametrize(
    ("further", "committers"),
    [
        ([], "r0, r1, r3"),
        ([step("silence", 1, "prepare", [0, 1, 2])], None),
        ([step("silence", 1, "prepare", [0])], "r1, r3"),
        ([step("silence", 1, "commit", [0, 1, 2])], "r0, r1"),
        (
            [
                step("silence", 1, "", [0, 1, 2]),
                step("say", 1, "prepare", [0], fields={"block_hash": "block 1", "height": 1}),
            ],
            "r0",
        ),
    ],
)
def test_silence_withholds_only_the_copies_that_it_names(further, committers):
    without_r2 = [step("delay", 1, phase, [2]) for phase in ("proposal", "prepare")]
    assert signers("commit", rounds=1, liar=3, steps=without_r2 + further).get(1) == committers


@pytest.mark.parametrize("example", EXAMPLES)
def test_correct_examples_survive_a_silent_liar(example):
    silence = step("silence", 1, "", [0, 1, 2, 3, 4], rounds=64)
    assert signers(". is FINAL", example, rounds=18, nodes=6, liar=5, steps=[silence])


@pytest.mark.parametrize(
    ("liar", "keys", "code", "cause"),
    [
        (-1, {}, 2, "only a liar (a Byzantine replica) can be silenced"),
        (3, {"phase": "prepar"}, 2, "'prepar' is unknown"),
        (3, {"rounds": 0}, 2, "steps.0.rounds: 0; accepted are 1 and more"),
        (3, {"round": -1}, 2, "steps.0.round: -1; accepted are 1 and more"),
        (3, {"places": [3]}, 2, "the replicas that get no copies"),
        (3, {"round": 9}, 0, "its last step was not played"),
        (3, {"phase": "proposal"}, 0, "the liar had no such copy to send"),
    ],
)
def test_a_mistake_in_a_silence_is_named(liar, keys, code, cause):
    Bug("correct", "qbft").write(Path())
    write_attack(rounds=2, liar=liar, steps=[step("silence", 1, "prepare", [0]) | keys])
    assert cause in hunt("correct --replay attack.json", code)


def test_the_turns_of_a_heavy_liar_are_no_stall():
    Bug("correct", "qbft").write(Path())
    write_attack(rounds=12, liar=1, weights=[1, 12, 13, 13])
    assert "everything held" in hunt("correct --replay attack.json", 0)

"""Checks of exported elections by `belenios-tool`, with forged elections as controls. `.ci/belenios` runs them."""

import json
import subprocess
import sys
import tarfile
from collections.abc import Callable
from pathlib import Path

import pytest
from required_programs import needs
from secret_client import archive_of, run
from secret_world import LEDGERS, NAME, QUESTIONS, SAMPLE_RESULT, Hall, credential, sample_election, seeded, voter_link

from raclette.ledgers.poll.belenios import ballots, tally
from raclette.ledgers.poll.belenios.group import compact, subtract
from raclette.ledgers.poll.belenios.proofs import sign_message
from raclette.ledgers.poll.secret.actions import Cast, Decrypt
from raclette.ledgers.poll.secret.claims import binding_text
from raclette.wallet.secret_elections.verification import Audit, verify

pytestmark = [
    pytest.mark.long,
    needs("belenios-tool"),
]


def tool(folder: Path, *arguments: object, given: str = "", check: bool = True) -> subprocess.CompletedProcess[str]:
    command = ["belenios-tool", *map(str, arguments)]
    done = subprocess.run(command, cwd=folder, input=given, capture_output=True, text=True, timeout=60, check=False)
    assert not check or done.returncode == 0, done.stderr
    return done


def failed_checks(archive: bytes, folder: Path) -> set[str]:
    """Run all three checks of the tool, since none suffices alone, and look for repeated ballots."""
    whole, setup = folder / "whole", folder / "setup"
    for made in (whole, setup):
        made.mkdir()
    (whole / "election.bel").write_bytes(archive)
    with tarfile.open(whole / "election.bel") as tar:
        members = tar.getmembers()
        texts = {one.name.partition(".")[0]: archive[one.offset_data :][: one.size].decode() for one in members}
    events = [(one, json.loads(texts[one.name[:64]])) for one in members if one.name.endswith(".event.json")]
    (setup / "election.bel").write_bytes(archive[: events[0][0].offset_data + 512])

    def payloads(kind: str) -> list[str]:
        return [texts[event["payload"]] for _, event in events if event["type"] == kind]

    cast, failed = payloads("Ballot"), set()
    assert cast
    if tool(whole, "election", "verify", check=False).returncode:
        failed.add("verify")
    for text in cast:
        (folder / "ballot.json").write_text(text + "\n", encoding="utf-8")
        if tool(setup, "election", "verify-ballot", "--ballot", folder / "ballot.json", check=False).returncode:
            failed.add("verify-ballot")
    if tool(whole, "election", "compute-encrypted-tally", check=False).stdout.splitlines()[-1:] != payloads(
        "EncryptedTally"
    ):
        failed.add("compute-encrypted-tally")
    return failed | ({"duplicates"} if len(set(cast)) < len(cast) else set())


@pytest.mark.parametrize("ledger", LEDGERS)
@pytest.mark.parametrize(("size", "threshold"), [(3, 2), (1, 1), (2, 2), (2, 1), (5, 3)])
def test_tool_confirms_exported_election(ledger: str, size: int, threshold: int, tmp_path: Path) -> None:
    audit = run(sample_election(ledger, size, threshold), verify)
    assert failed_checks(archive_of(audit), tmp_path) == set()
    counted = tool(tmp_path / "whole", "election", "compute-result").stdout
    assert json.loads(counted)["result"] == audit.board.status["result"] == SAMPLE_RESULT


def test_tool_confirms_election_without_weights_from_a_pruned_node(tmp_path: Path) -> None:
    hall = Hall().open()
    for voter in (0, 1, 0):
        hall.vote(voter, [1])
    hall.count()
    hall.finalise()
    assert failed_checks(archive_of(run(hall, verify)._replace(ballots=None)), tmp_path) == set()


def test_tool_confirms_the_example(tmp_path: Path) -> None:
    program, archive = Path(__file__).parents[2] / "examples" / "secret_election.py", tmp_path / "board.bel"
    out = subprocess.run([sys.executable, program, "--out", archive], capture_output=True, text=True, check=True).stdout
    assert failed_checks(archive.read_bytes(), tmp_path) == set()
    assert f"expected: {json.loads(tool(tmp_path / 'whole', 'election', 'compute-result').stdout)['result']}" in out


def _false_ballot_proof(audit: Audit) -> Audit:
    """Forge the ballot that was replaced, with a true signature: sum and result stay valid."""
    election, cast = ballots.parameters_of(audit.board.status["election"]), list(audit.ballots or ())
    first, second = cast[1].answers
    forged = cast[1]._replace(answers=(first, second._replace(individual=first.individual[: len(second.individual)])))
    cast[1] = ballots.sign_ballot(election, forged, ballots.credential_secret(election.uuid, credential(2)), seeded(""))
    return audit._replace(ballots=cast)


def _omitted_ballot(audit: Audit) -> Audit:
    """Leave the first ballot out of the sum, before any decryption."""
    board = audit.board
    less = tally.combine(board.sum, audit.ballots[0].ciphertexts, subtract)
    status = {**board.status, "phase": "closed", "result": None}
    return audit._replace(board=board._replace(sum=less, decryptions={}, status=status))


def _false_result(audit: Audit) -> Audit:
    status = {**audit.board.status, "result": [SAMPLE_RESULT[0], [3, 1_000]]}
    return audit._replace(board=audit.board._replace(status=status))


def _false_decryption(audit: Audit) -> Audit:
    found = audit.board.decryptions
    return audit._replace(
        board=audit.board._replace(decryptions={**found, 2: found[2]._replace(proofs=found[3].proofs)})
    )


@pytest.mark.parametrize(
    ("forge", "check"),
    [
        (_false_ballot_proof, "verify-ballot"),
        (_omitted_ballot, "compute-encrypted-tally"),
        (_false_result, "verify"),
        (_false_decryption, "verify"),
        (lambda audit: audit._replace(ballots=[audit.ballots[0], *audit.ballots]), "duplicates"),
    ],
)
def test_tool_refuses_forged_election(forge: Callable[[Audit], Audit], check: str, tmp_path: Path) -> None:
    assert check in failed_checks(archive_of(forge(run(sample_election(), verify))), tmp_path)


def test_tool_takes_part_as_trustee_and_voter(tmp_path: Path) -> None:
    hall = Hall().announce((2, 5), 3, threshold=2, questions=QUESTIONS)
    step = ("setup", "generate-trustee-key-threshold", "--group", "Ed25519", "--step")
    tool(tmp_path, *step, 1, "--threshold-context", "2/2/3")
    (key,), (certificate,) = tmp_path.glob("*.key"), tmp_path.glob("*.cert")
    secret, own = key.read_text().strip(), ("--certs", "certs", "--key", key)

    def hold_round(message: str, kept_as: str) -> None:
        for sent in (hall.contribution(1), hall.contribution(2, message.strip(), secret), hall.contribution(3)):
            hall.do(*sent)
        round_ = ("certs", "polynomials", "outputs").index(kept_as)
        (tmp_path / kept_as).write_text("".join(text + "\n" for text in hall.ceremony().messages[round_]))

    hold_round(certificate.read_text(), "certs")
    hold_round(tool(tmp_path, *step, 3, *own).stdout, "polynomials")
    tool(tmp_path, *step, 4, "--certs", "certs", "--polynomials", "polynomials")
    hold_round(tool(tmp_path, *step, 5, *own, given=key.with_suffix(".vinput").read_text()).stdout, "outputs")
    outputs = (tmp_path / "outputs").read_text()
    tool(tmp_path, *step, 6, "--certs", "certs", "--polynomials", "polynomials", given=outputs)

    def export() -> bytes:
        hall.finalise()
        archive = archive_of(run(hall, verify))
        (tmp_path / "election.bel").write_bytes(archive)
        return archive

    hall.vote(0, [1], [0])
    hall.vote(1, [0], [0])
    export()
    (tmp_path / "credential").write_text(credential(1))
    (tmp_path / "choice").write_text(compact([[1, 0, 0, 0], [0, 1]]))
    made = tool(tmp_path, "election", "generate-ballot", "--privcred", "credential", "--choice", "choice").stdout
    ballot, sender = ballots.ballot_of(made), voter_link(1).key
    election = ballots.parameters_of(hall.ask("election")["election"])
    assert ballots.ballot_text(election, ballot) == made.strip()
    exponent = ballots.credential_secret(election.uuid, credential(1))
    binding = sign_message(binding_text(election, ballot, sender.address, 1), exponent, hall.entropy)
    hall.do(sender, Cast(NAME, 1, ballot, binding))

    hall.skip_to(hall.ask("election")["closes_at"])
    export()
    shares = ("--key", key, "--decryption-key", key.with_suffix(".dkey"), "--trustee-id", 2)
    made = tool(tmp_path, "election", "decrypt-threshold", *shares).stdout.splitlines()[0]
    sender, own = hall.decryption(2, secret)
    theirs = tally.Decryption.of({**json.loads(made), "bindings": []})
    hall.do(sender, Decrypt(NAME, 2, theirs._replace(bindings=own.decryption.bindings)))
    assert hall.count(3) == [[5, 0, 2, 0], [2, 5]]
    assert failed_checks(export(), tmp_path) == set()

"""The commands `raclette election ceremony` and `decrypt`, which the trustees of an election run.

Ballots are encrypted under a key that the trustees share, and only the ballots' sum is ever decrypted:

1. Before the vote, each trustee runs `ceremony`, a distributed key generation in rounds. The trustee joins with a
   *link*, an invitation URL that holds an account's private key, and saves a new secret in a file.
2. After the vote, a threshold of trustees run `decrypt` with their files.

The node is not trusted. The link has a *pin*, "UUID-CHAIN": the election's UUID and, optionally, the first digits of
the hash of block 0. `ceremony` copies it into the secret's file for `decrypt`. `in_session` runs a command's `work` on
a connection that checks answers against the pin, and `@signs` first waits until the node has caught up.

A `status` is the node's JSON description of the election (ledgers/poll/secret/queries.py). Its "rounds" is the length
of the ceremony, and "attempt" rises when the ceremony is restarted. In each entry of its "trustees", "rounds" counts
the rounds that this trustee has completed, and "link" is the address of the link's account, not the URL.
"""

from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.cli import prompts
from raclette.cli.commands import examples
from raclette.cli.elections.secret.pinned import in_session, warn_unless_proven
from raclette.cli.elections.secret.preview import ballot_lines
from raclette.cli.elections.secret.results import (
    Named,
    changes_of,
    describe_next_step,
    describe_turnout,
    print_status,
    print_trustees,
    report,
    run_audit,
)
from raclette.cli.elections.secret.secret_input import read_link, secret_in
from raclette.cli.output import Json, errors, one_line_errors, readable
from raclette.cli.shared_options import DEFAULT_RPC, Rpc
from raclette.cli.signing_commands import signs
from raclette.ledgers.poll.belenios.ballots import Question
from raclette.ledgers.poll.results import with_results
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import checksum_address
from raclette.store.files import create_file
from raclette.store.text_files import read_text
from raclette.wallet.folder import Wallet
from raclette.wallet.pins import parse_fingerprint
from raclette.wallet.secret_elections import trustee
from raclette.wallet.secret_elections.board import refuse_cancelled
from raclette.wallet.secret_elections.exposure import exposure_of, read_weights
from raclette.wallet.secret_elections.links import TRUSTEE, new_secret, pin_in
from raclette.wallet.secret_elections.session import Session

# Shown before every decryption while there is no result. The difference of two sums reveals the ballots in only one.
_AFTER_A_RESTORE = (
    "If the server was restored from a backup, ask the other trustees first. If any of you has already decrypted this "
    "election with other ballots, do not decrypt: a second count reveals votes."
)


def _print_stderr(*lines: str) -> None:
    for line in filter(None, lines):
        errors.print(readable(line), markup=False, soft_wrap=True)


async def _confirm_election(session: Session, status: dict[str, Any]) -> None:
    """Show what the trustee makes a key for. On a terminal, ask for confirmation."""
    _print_stderr(*ballot_lines(status["title"], [*map(Question.of, status["questions"])]), status["description"])
    _print_stderr(
        f"trustees: {', '.join(one['name'] for one in status['trustees'])}; {status['threshold']} of them can decrypt"
    )
    _print_stderr(f"voters: {status['voters']}; minimum of ballots: {status['minimum']}; {describe_next_step(status)}")
    # Warn if the voters' weights would let the result reveal someone's choice.
    _print_stderr(exposure_of(await read_weights(session, status)))
    if prompts.is_terminal():
        typer.confirm("Are these the questions that were agreed?", err=True, abort=True)


@examples("raclette election ceremony - --secret board.secret")
@one_line_errors
@signs
def ceremony(
    context: typer.Context,
    link: Annotated[str, typer.Argument(help="The trustee's link; - asks for it, unseen by other users.")],
    secret: Annotated[Path, typer.Option(metavar="FILE", help="File to create for your secret. Keep it to decrypt.")],
    rpc: Rpc = DEFAULT_RPC,
    json: bool = Json,
) -> None:
    """Make an election's key together with the other trustees. If interrupted, repeat the command.

    It waits for the other trustees. It uses the link's node, unless --rpc or RACLETTE_RPC names another.
    """
    if str(secret) == "-":
        raise ConfigError("--secret cannot be - here; name a file in which the command saves your secret")
    node_url, invitation = read_link(context, link, TRUSTEE, rpc)
    account = checksum_address(invitation.key.address)
    printed_lines: set[str] = set()

    def print_progress(status: dict[str, Any]) -> None:
        """Name the slowest trustees, unless the same line was printed before."""
        rounds_done = min(one["rounds"] for one in status["trustees"])
        awaited = ", ".join(one["name"] for one in status["trustees"] if one["rounds"] == rounds_done)
        if (line := f"round {rounds_done + 1} of {status['rounds']}: waiting for {awaited}") not in printed_lines:
            printed_lines.add(line)
            _print_stderr(line)

    async def work(session: Session) -> dict[str, Any]:
        """Take part in the ceremony; return the last status, with our own entry under "trustee"."""
        status = await session.status()
        refuse_cancelled(status)
        own_entry = next((one for one in status["trustees"] if one["link"] == account), None)
        if own_entry is None:
            raise Refused(
                "no-trustee",
                f"this invitation link belongs to no trustee in attempt {status['attempt']} of {session.name}; each "
                "restart of the key ceremony makes new links, so ask the organiser for your current one",
            )
        is_before_first_round = not own_entry["rounds"]
        # A file that names this account is from a run that was interrupted before round 1, and is reused.
        if is_before_first_round and secret.exists() and account not in read_text(secret):
            raise ConfigError(
                f"{secret} exists and does not hold the secret for this trustee link; give --secret a new file for "
                "each ceremony"
            )
        warn_unless_proven(invitation.pin, "this link")
        if is_before_first_round:
            await _confirm_election(session, status)
        if is_before_first_round and not secret.exists():
            # `pin_in`, `secret_in` and the check above read this text back.
            name_with_pin = f"{session.name}?pin={invitation.pin or status['uuid']}"
            create_file(secret, f"Secret of a trustee of {name_with_pin}, for the link {account}:\n{new_secret()}\n")
            _print_stderr(f"your secret is in {secret}: keep it, private, until the result is published")
        status = await trustee.hold_ceremony(session, invitation, secret_in(secret, "trustee's secret"), print_progress)
        return status | {"trustee": next(one for one in status["trustees"] if one["link"] == account)}

    result = in_session(node_url, invitation.name, invitation.pin, work)
    if not json:
        print_trustees(result)
    # People compare these fingerprints of the trustee and the election. Neither is the chain's --fingerprint.
    aloud = f"confirm to the others, aloud, that {result['trustee']['name']} has {result['trustee']['fingerprint']}"
    announce = f"tell the voters the election's fingerprint, which their ballots show: {result['fingerprint']}"
    report(result, [f"the key of {invitation.name} is made; {aloud}", announce], json)


@examples("raclette election decrypt board --secret board.secret")
@one_line_errors
@signs
def decrypt(
    election: Named,
    secret: Annotated[Path, typer.Option(metavar="FILE", help="File with your secret; - asks for it.")] = Path("-"),
    rpc: Rpc = DEFAULT_RPC,
    json: bool = Json,
    fingerprint: Annotated[
        str | None,
        typer.Option(metavar="HASH", help="Hash of block 0 to verify from (default: as in the secret's file)."),
    ] = None,
) -> None:
    """As a trustee, verify all ballots of a closed election, and decrypt their sum.

    On a terminal, it first shows the turnout and the organiser's changes, and asks. The last trustee that is needed
    publishes the result. Your wallet's folder records the sum, and the command refuses another sum of this election.
    """
    own_secret = secret_in(secret, "trustee's secret")
    pin = "" if str(secret) == "-" else pin_in(read_text(secret))  # a typed secret comes without a pin
    if fingerprint is not None:
        # Keep the pin's election, and replace its chain.
        uuid, _, _ = pin.partition("-")
        pin = f"{uuid}-{parse_fingerprint(fingerprint).hex()}"

    async def work(session: Session) -> dict[str, Any]:
        """Verify, confirm and decrypt; return the new status, with the voter totals under "electorate"."""
        audit = await run_audit(session, trustee.review)  # raises unless the election has closed in a final block
        status = audit.board.status  # the board is all of the election's public data
        warn_unless_proven(pin, "your secret", "add --fingerprint, or use a node that you trust")
        _print_stderr(
            describe_turnout(status), *(f"{name}: {readable(value)}" for name, value in changes_of(status).items())
        )
        # Warn if the weights of those who voted would let the result reveal someone's choice.
        _print_stderr(exposure_of([voter["weight"] for voter in audit.board.voters if voter["ballots"]]))
        if status["result"] is None:
            _print_stderr(_AFTER_A_RESTORE)
            if prompts.is_terminal():
                typer.confirm("Decrypt the sum of these ballots?", err=True, abort=True)
        new_status = await trustee.decrypt(session, own_secret, audit, wallet=Wallet().folder)
        return new_status | {"electorate": audit.electorate}

    status = in_session(rpc, election, pin, work)
    if not json:
        print_status(status)
    reminder = ["the result is published: delete your secret"] if status["result"] else []
    report(with_results(status) if json else {}, reminder, json)  # prints either the JSON or the reminder

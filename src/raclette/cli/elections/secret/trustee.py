"""The commands `raclette election ceremony` and `decrypt`, which the trustees of an election run.

In the *ceremony*, a distributed key generation in rounds, the trustees make the key that encrypts the ballots. Each
joins with a *link* (an invitation URL that holds an account's key), and saves a secret for decrypting the sum later.
The secret's file also stores the link's *pin*, against which the node's answers are verified. Its form is "UUID-CHAIN":
the election's UUID and, optionally, the first digits of the hash of block 0.

`in_session` runs an async function with such a verifying connection, and `@signs` first waits until the node has caught
up. A `status` is the node's JSON description of the election, and the *board* is all of its public data.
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
    account, printed_lines = checksum_address(invitation.key.address), set()

    def print_progress(status: dict[str, Any]) -> None:
        done = min(one["rounds"] for one in status["trustees"])
        awaited = ", ".join(one["name"] for one in status["trustees"] if one["rounds"] == done)
        if (line := f"round {done + 1} of {status['rounds']}: waiting for {awaited}") not in printed_lines:
            printed_lines.add(line)
            _print_stderr(line)

    async def work(session: Session) -> dict[str, Any]:
        refuse_cancelled(status := await session.status())
        # A trustee's "link" is the address of the account in their invitation.
        own_entry = next((one for one in status["trustees"] if one["link"] == account), None)
        if own_entry is None:
            raise Refused(
                "no-trustee", f"this link belongs to no trustee in attempt {status['attempt']} of {session.name}"
            )
        is_first_run = not own_entry["rounds"]  # "rounds" counts the rounds that this trustee has completed
        # A file that names this account is from an interrupted run, and is reused.
        if is_first_run and secret.exists() and account not in read_text(secret):
            raise ConfigError(f"{secret} exists and is not for this link; use a new file for each ceremony")
        warn_unless_proven(invitation.pin, "this link")
        if is_first_run:
            await _confirm_election(session, status)
        if is_first_run and not secret.exists():
            name_with_pin = f"{session.name}?pin={invitation.pin or status['uuid']}"
            create_file(secret, f"Secret of a trustee of {name_with_pin}, for the link {account}:\n{new_secret()}\n")
            _print_stderr(f"your secret is in {secret}: keep it, private, until the result is published")
        status = await trustee.hold_ceremony(session, invitation, secret_in(secret, "trustee's secret"), print_progress)
        return status | {"trustee": next(one for one in status["trustees"] if one["link"] == account)}

    result = in_session(node_url, invitation.name, invitation.pin, work)
    if not json:
        print_trustees(result)
    # These fingerprints identify the trustee and the election, not the chain.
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
    pin = "" if str(secret) == "-" else pin_in(read_text(secret))
    if fingerprint is not None:
        # Keep the pin's election, and replace its chain.
        uuid, _, _ = pin.partition("-")
        pin = f"{uuid}-{parse_fingerprint(fingerprint).hex()}"

    async def work(session: Session) -> dict[str, Any]:
        audit = await run_audit(session, trustee.review)
        status = audit.board.status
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
    report(
        with_results(status) if json else {},
        ["the result is published: delete your secret" if status["result"] else ""],  # an empty line is not printed
        json,
    )

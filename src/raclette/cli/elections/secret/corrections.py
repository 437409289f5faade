"""The commands `raclette election remove`, `extend` and `cancel`, for elections with secret ballots.

Only the organiser can make these corrections, and the chain records each one. A *link* is a voter's personal invitation
URL, which holds the key of an account. The *roll* is the chain's list of these accounts. A person's *history* is the
list of all links that were issued to them, oldest first.
"""

from typing import Annotated, Any

import typer

from raclette.cli import prompts
from raclette.cli.commands import examples
from raclette.cli.elections.secret.desk import (
    OrganiserOptions,
    account_of,
    current_link,
    find_person,
    read_roll,
    require_phase,
)
from raclette.cli.elections.secret.results import Named, describe_next_step, describe_turnout, report
from raclette.cli.elections.secret.terms import Links, end_of
from raclette.cli.output import Json, one_line_errors
from raclette.cli.shared_options import DEFAULT_RPC, Folder, From, Rpc
from raclette.cli.signing_commands import signs
from raclette.cli.summaries import print_notes
from raclette.ledgers.poll.secret.records import CANCELLED, CEREMONY, CLOSED, VOTING
from raclette.primitives.errors import Refused
from raclette.primitives.keys import AccountKey
from raclette.store.times import format_time
from raclette.wallet.secret_elections import organiser
from raclette.wallet.secret_elections.exposure import exposure_of
from raclette.wallet.secret_elections.links import VOTER
from raclette.wallet.secret_elections.session import Session

Yes = Annotated[bool, typer.Option("--yes", help="Do not ask after the preview.")]


async def _require_correctable(session: Session, key: AccountKey, *phases: str) -> dict[str, Any]:
    """Return the status. Raises Refused if the chain, the account or the phase allows no correction."""
    status = await require_phase(session, key, *phases)
    if not await session.has_corrections():
        message = 'this chain cannot correct elections: its genesis lacks "corrections", which new chains have'
        raise Refused(
            "no-corrections", f"{message}. Open another election, and ask the trustees not to decrypt this one"
        )
    return status


def _confirm(lines: list[str], *, yes: bool) -> None:
    print_notes(filter(None, lines))
    if prompts.is_terminal() and not yes:
        typer.confirm("The election's public page will show this. Continue?", err=True, abort=True)


@examples('raclette election remove board "Ann Meier" bo@example.org')
@one_line_errors
@signs
def remove(
    election: Named,
    voters: Annotated[list[str], typer.Argument(help="Names or mail addresses, as in the list of voters.")],
    links: Links = None,
    yes: Yes = False,
    sender: From = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Remove voters who have not voted from an election with secret ballots. The chain records how many."""
    options = OrganiserOptions(election, links, sender, rpc, wallet)
    files = options.files(VOTER)  # the voters' links, as the organiser has saved them
    # One history for each person, even if the arguments name a person twice.
    people = {invitations[0].link: invitations for invitations in (find_person(files, who) for who in voters)}.values()

    async def work(session: Session, key: AccountKey) -> dict[str, Any]:
        minimum = (await _require_correctable(session, key, CEREMONY, VOTING))["minimum"]
        roll, leaving = await read_roll(session, files), []
        for history in people:
            if (current := current_link(history, roll)) is None:
                raise Refused(
                    "not-enrolled",
                    f"{history[0].member} has no valid invitation link in {election}, or is removed already",
                )
            if roll.pop(account_of(current))["ballots"]:  # `roll` keeps only the voters who remain
                raise Refused(
                    "link-used", f"{current.member} has voted already, so their invitation link cannot be removed"
                )
            leaving.append(current)
        lines = [f"remove {one.member}" for one in leaving]
        if len(roll) < minimum:
            lines.append(f"{len(roll)} voters remain, below the minimum of {minimum} ballots")
        # `exposure_of` warns if the remaining weights would let the result reveal someone's choice.
        _confirm([*lines, exposure_of([voter["weight"] for voter in roll.values()])], yes=yes)
        await organiser.remove(session, key, [one.link for one in leaving])
        return await session.status()

    status = options.run(work)  # connects to the node, and passes the organiser's key
    report(status, [f"voters removed from {election}: {len(people)}; {describe_turnout(status)}"], json)


@examples("raclette election extend board --lasting 2days", 'raclette election extend board --until "2031-05-17 18:00"')
@one_line_errors
@signs
def extend(
    election: Named,
    lasting: Annotated[str, typer.Option(help="The new end, counted from now: 30min, 1h, 2days.")] = "0",
    until: Annotated[str | None, typer.Option(help='The new end, such as "2031-05-17 18:00".')] = None,
    yes: Yes = False,
    sender: From = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Postpone the end of an election with secret ballots. The election must not have ended yet."""
    new_end = end_of(lasting, until)

    async def work(session: Session, key: AccountKey) -> dict[str, Any]:
        old_end = (await _require_correctable(session, key, CEREMONY, VOTING))["closes_at"]
        if new_end < old_end:
            message = f"{election} ends at {format_time(old_end)}, after {format_time(new_end)}"
            raise Refused("not-later", f"{message}; choose a later end (--lasting counts from now)")
        if new_end > old_end:
            _confirm([f"move the end of {election} from {format_time(old_end)} to {format_time(new_end)}"], yes=yes)
            await organiser.extend(session, key, new_end)
        return await session.status()

    status = OrganiserOptions(election, None, sender, rpc, wallet).run(work)
    report(status, [describe_next_step(status)], json)


@examples("raclette election cancel board")
@one_line_errors
@signs
def cancel(
    election: Named,
    yes: Yes = False,
    sender: From = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Cancel an election with secret ballots permanently, without a count. No trustee may have decrypted yet."""

    async def work(session: Session, key: AccountKey) -> dict[str, Any]:
        status = await _require_correctable(session, key, CEREMONY, VOTING, CLOSED, CANCELLED)
        if status["phase"] != CANCELLED:
            _confirm(
                [f"cancel {election} permanently: {describe_turnout(status)}, and no ballot will be counted"], yes=yes
            )
            await organiser.cancel(session, key)
        return await session.status()

    status = OrganiserOptions(election, None, sender, rpc, wallet).run(work)
    report(status, [describe_next_step(status)], json)

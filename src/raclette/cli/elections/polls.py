"""The commands `raclette election vote`, `reveal`, `tally`, `list`, `open` and `add-voters`.

The ledgers `poll` and `community` have three kinds of election:

- Open: each account's vote is public at once.
- Sealed: `vote` sends a hash commitment, and `reveal` opens it after voting has closed. The salt is derived from the
  voter's key and a random seed in the wallet's folder. The ledger's JSON marks this kind with the key "secret".
- Secret ballots: voters get personal invitation URLs (*links*), and trustees decrypt only the sum of the ballots.
  The commands pass this kind on to the subpackage `secret`.

Most commands define a coroutine `work`, which talks to the node. `Reader` runs it for queries, and with --verify proves
the answers at one block. `Sender` runs it for transactions; `@signs` first waits until the node has caught up.

`Sender.send(client, key, contents, *steps)` sends at most one transaction per step, and records it in the wallet.
`contents` identifies the request: a repeated command with equal `contents` resumes from the record, and does not call
`make_action` again. The result is a dict, with "hash" if something was sent, and "waits" if it is still unconfirmed.

`given(context)` is the set of parameters on the command line, and `refuse(names, why)` raises unless `names` is empty.
The module `terms` has the options of a secret election; it is unrelated to the terms of validators.
"""

import re
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.cli.command_horizon import lag_notes
from raclette.cli.commands import examples
from raclette.cli.connection import at_node
from raclette.cli.elections.election_deadline import (
    ENDLESS,
    VOTING_CLOSES,
    Deadline,
    Schedule,
    ending_of,
    parse_duration,
    schedule_of,
)
from raclette.cli.elections.secret import organiser, preview, results, terms, voter_list
from raclette.cli.elections.secret.desk import earlier_election
from raclette.cli.elections.secret.secret_input import read_link
from raclette.cli.elections.secret.voter import vote_secret
from raclette.cli.elections.voters import Voters, VotersFile, addresses_of, having_voted, listed_voters
from raclette.cli.keystores import signing_key
from raclette.cli.links import page_of
from raclette.cli.options import given, refuse
from raclette.cli.options import typed as typed_command
from raclette.cli.output import Json, console, errors, one_line_errors, print_pairs
from raclette.cli.sending import Sender, report_outcome
from raclette.cli.shared_options import DEFAULT_RPC, Again, Csv, Folder, From, Id, Rpc, Wait
from raclette.cli.signing_commands import signs
from raclette.cli.tables import print_table
from raclette.cli.verified import Fingerprint, Reader, Verify, warn
from raclette.ledgers.poll.actions import Action, Commit, Open, Reveal, Vote
from raclette.ledgers.poll.election import Election, commitment
from raclette.ledgers.poll.limits import VOTERS_PER_ACTION_MAX
from raclette.ledgers.poll.results import abstention_note, results_of, with_results
from raclette.ledgers.traits import ELECTIONS
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.primitives.spelling import did_you_mean, same_text
from raclette.rpc.errors import METHOD_NOT_FOUND
from raclette.store.files import write_file
from raclette.store.spreadsheets import secret_tally_csv, tally_csv
from raclette.wallet import operations
from raclette.wallet.client import RpcClient, RpcError
from raclette.wallet.elections import action_step, enrolment_steps, not_enrolled
from raclette.wallet.folder import Wallet
from raclette.wallet.kept_ballots import keep_seed, make_salt, new_seed, read_salts
from raclette.wallet.members import voted_earlier
from raclette.wallet.names import call_if_supported
from raclette.wallet.rpc_errors import Unreachable
from raclette.wallet.secret_elections.electorate import with_electorate
from raclette.wallet.secret_elections.links import VOTER
from raclette.wallet.secret_elections.lists.choices import Choices
from raclette.wallet.secret_elections.session import Session
from raclette.wallet.sending import StepRecorder

# Why a voter has nothing to reveal, by the voter's state ("standing") in the ledger.
_STANDINGS = {"enrolled": "it has not voted", "cast": "its vote counts", "revealed": "its vote counts"}
# Options that secret ballots refuse, by parameter name: their commands always wait, and can always be repeated.
_SENDING_OPTIONS = {"wait": "--no-wait", "again": "--again", "payment_id": "--id"}
# Parameters that only secret ballots accept.
_LIST_OPTIONS = {"links", "yes", "keep_link", "sheet", "header", "names", "emails"}
_SECRET_OPTIONS = {"threshold", "minimum", "until", "up_to", "blank", "questions", "page", *_LIST_OPTIONS}
Named = Annotated[str, typer.Argument(metavar="ELECTION", help="Name of the election: see `raclette election list`.")]


async def _query(client: RpcClient, path: str, *arguments: Any) -> Any:
    """Query the ledger. Raises Refused if it has no elections."""
    try:
        await operations.require_capability(client, ELECTIONS, "elections are held")
    except RpcError as error:
        if error.code != METHOD_NOT_FOUND:  # the check needs `raclette_status`, which a node's web port lacks
            raise
    return await client.call("raclette_query", path, list(arguments))


async def _query_secret(client: RpcClient, path: str, *arguments: Any) -> Any:
    """Run the query `secret_PATH`. Return None if it finds no such election, or if the node lacks that query."""
    try:
        return await _query(client, f"secret_{path}", *arguments)
    except RpcError as error:
        if not error.is_unknown_query:
            raise
        return None


async def _secret_names(client: RpcClient) -> list[str]:
    """Return the names of all elections with secret ballots. The query's argument is the offset of a page."""
    names: list[str] = []
    while page := await _query_secret(client, "elections", len(names)):
        names += page["entries"]
        if page["next"] is None or not page["entries"]:
            break
    return names


def _refuse_sending_options(context: typer.Context) -> None:
    """Raise ConfigError if the user has passed --no-wait, --again or --id."""
    for name in sorted(given(context) & set(_SENDING_OPTIONS)):
        if name != "wait" or not context.params[name]:  # an explicit --wait is accepted
            raise ConfigError(
                f"{_SENDING_OPTIONS[name]} cannot be used with secret ballots; remove it: the command always waits "
                "for its result, and is safe to repeat"
            )


async def _fetch_election(client: RpcClient, name: str, path: str = "election") -> dict[str, Any]:
    """Run the query `path` on an open or sealed election. Raises Refused if there is none of this name."""
    details: dict[str, Any] | None = await _query(client, path, name)
    if details is None:
        if name in (secret_names := await _secret_names(client)):
            raise Refused(
                "secret-ballots",
                f"{name} has secret ballots; vote with your invitation link: raclette election vote LINK",
            )
        known = [*await _query(client, "elections"), *secret_names]
        there_are = f"{did_you_mean(name, known)}there are: {', '.join(known) or 'none'}"
        raise Refused("unknown-election", f"there is no election {name!r}; {there_are}")
    return details


async def _fetch_deadline(client: RpcClient, name: str) -> Deadline | None:
    """Return the end of the election's current phase; None if it has no end."""
    return await ending_of(client, await _fetch_election(client, name))


def _deadline_json(deadline: Deadline | None) -> dict[str, Any]:
    """Return the "ends_*" fields of the JSON output. In `ENDLESS` they are all null."""
    return ENDLESS if deadline is None else deadline.to_json()


def _choice_index(choice: str, election: dict[str, Any]) -> int:
    """Return the index of a choice: matched exactly, else after normalisation, else ignoring case."""
    choices: list[str] = election["choices"]
    for normalise in (str, same_text, lambda text: same_text(text).casefold()):
        matches = [number for number, one in enumerate(choices) if normalise(one) == normalise(choice)]
        if len(matches) == 1:
            return matches[0]
    accepted = f"{did_you_mean(choice, choices)}accepted: {', '.join(choices)}"
    raise Refused("unknown-choice", f"{election['id']} has no choice {choice!r}; {accepted}")


def _run_with_key(
    sending: Sender, account: str | None, rpc: str, work: Callable[[RpcClient, AccountKey], Awaitable[dict[str, Any]]]
) -> dict[str, Any]:
    """Unlock the account's key and run `work` with it. The node's errors then show its name, not its address."""
    user_wallet = Wallet(sending.wallet)
    key = signing_key(user_wallet, account, rpc)
    try:
        return sending.run(rpc, lambda client: work(client, key))
    except RpcError as error:
        name = user_wallet.find(checksum_address(key.address)).name
        message = re.sub(checksum_address(key.address), name, str(error), flags=re.IGNORECASE)
        raise RpcError(error.code, message, error.data) from None


@examples(
    "raclette election vote sample-0 raclette",
    "raclette election vote sample-0 fondue --from bob",
    "raclette election vote -",
)
@one_line_errors
@signs
def vote(
    context: typer.Context,
    election: Annotated[
        str,
        typer.Argument(metavar="ELECTION", help="Name of the election, or your link; - asks for the link."),
    ],
    choice: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="CHOICE",
            help="One of the choices. With a link: one argument per question, such as Ann,Bo; omit to be asked.",
        ),
    ] = None,
    credential: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="With a link: the credential of an earlier ballot from another device."),
    ] = None,
    sender: From = None,
    wait: Wait = True,
    again: Again = False,
    payment_id: Id = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Vote in an election, with a link or with an account.

    With a link, the ballot stays secret, and the last one counts. It goes to the link's node, unless --rpc or
    RACLETTE_RPC names another. Other users of this machine can see arguments; `-` alone asks for link and choices.

    An account votes once, and its vote is permanently public; with --revealing, once `raclette election reveal` has
    made it count. `raclette election list` lists elections; `raclette up --ledger poll` has sample-0.
    """
    if election == "-" or re.search("[/#]", election):  # a link: no election's name contains / or #
        _refuse_sending_options(context)
        if "sender" in given(context):
            raise ConfigError(
                "--from cannot be used with a voting link, because the link contains the key that signs your ballot; "
                "remove --from"
            )
        node_url, link = read_link(context, election, VOTER, rpc)
        vote_secret(node_url, link, choice or (), credential, wallet, json)
        return
    refuse(given(context) & {"credential"}, "needs a link in place of the election's name")
    if choice is None or len(choice) != 1:
        raise ConfigError(
            f"{len(choice or ())} choices were given; give an election and one choice, or your invitation link"
        )
    typed_choice = choice[0]
    sending = Sender("vote", wallet, wait, again, payment_id)
    sealed, choice_label = False, typed_choice  # placeholders until `work` has read the election

    async def work(client: RpcClient, key: AccountKey) -> dict[str, Any]:
        nonlocal sealed, choice_label
        details = await _fetch_election(client, election)
        number = _choice_index(typed_choice, details)
        name = election.encode()
        sealed = details["secret"]
        choice_label = details["choices"][number]
        chain_id = await operations.chain_id(client)

        async def make_action(_: StepRecorder) -> Action:
            if voted := await voted_earlier(client, election, [key.address]):
                raise Refused(
                    "duplicate-vote", f"you have voted in {election} with your earlier key, {voted[key.address]}"
                )
            if not sealed:
                return Vote(name, number)
            seed = new_seed()
            vote_commitment = commitment(chain_id, name, key.address, number, make_salt(key, chain_id, name, seed))
            keep_seed(Wallet(wallet).folder, vote_commitment, seed)  # before sending: `reveal` cannot do without it
            return Commit(name, vote_commitment)

        # The wallet names its record of this command by a hash of `contents`. The choice enters through a keyed hash,
        # so that nobody without the key can guess it from that name.
        contents = (election, make_salt(key, chain_id, name, b"choice %d" % number))
        return await sending.send(client, key, contents, action_step(client, key, make_action))

    result = _run_with_key(sending, sender, rpc, work)
    deadline = at_node(rpc, lambda client: _fetch_deadline(client, election))
    note = _note_after_voting(election, sealed, deadline)
    what = f"{'sealed vote' if sealed else choice_label} in {election}"
    report_outcome(result | _deadline_json(deadline), what, json, [note] if note else [])


def _note_after_voting(election: str, sealed: bool, deadline: Deadline | None) -> str:
    """Return the hint on what comes next, or "". Voting may have closed since the vote was sent."""
    if sealed and (deadline is None or deadline.what != VOTING_CLOSES):  # the current phase is no longer voting
        return f"voting has closed; now: raclette election reveal {election}"
    then = f"; then: raclette election reveal {election}" if sealed else ""
    return "" if deadline is None else f"{deadline}{then}"


@examples("raclette election reveal board", "raclette election reveal board --from bob")
@one_line_errors
@signs
def reveal(
    election: Named,
    sender: From = None,
    wait: Wait = True,
    again: Again = False,
    payment_id: Id = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Reveal a sealed vote after voting has closed. Unrevealed votes are not counted.

    `raclette election open board … --lasting 1h --revealing 1h` opens such an election.
    """
    sending = Sender("reveal", wallet, wait, again, payment_id)

    async def make_action(client: RpcClient, key: AccountKey) -> Action:
        details = await _fetch_election(client, election)
        ballot = await _query(client, "ballot", election, checksum_address(key.address))
        commitment_hex = None if ballot is None else ballot["commitment"]
        if commitment_hex is None:
            state = "it is not a voter" if ballot is None else _STANDINGS[ballot["standing"]]
            if await voted_earlier(client, election, [key.address], void=True):
                state = "the vote that its earlier key sealed is void, since only that key could reveal it"
            elif await voted_earlier(client, election, [key.address]):
                state = "the vote was cast with the key before its recovery, which alone could reveal it"
            raise Refused("nothing-to-reveal", f"{checksum_address(key.address)} has nothing to reveal: {state}")
        if details["phase"] == "voting":
            deadline = await ending_of(client, details)
            # Only an election that ends at a time, not at a height, has "closes_at".
            until = "" if "closes_at" in details else f" until height {details['closes']}"
            raise Refused(
                "election-open", f"it is too early to reveal your vote; voting in {election} goes on{until}: {deadline}"
            )
        chain_id, name = await operations.chain_id(client), election.encode()
        folder = Wallet(wallet).folder
        # The wallet does not store the choice, so try each choice until the commitment matches. The salts to try are
        # that of the stored seed, and the one without a seed that older releases use.
        for salt in read_salts(folder, key, chain_id, name, bytes.fromhex(commitment_hex[2:])):
            for number in range(len(details["choices"])):
                if "0x" + commitment(chain_id, name, key.address, number, salt).hex() == commitment_hex:
                    return Reveal(name, number, salt)
        raise Refused(
            "wrong-reveal",
            f"{folder} has no salt for this vote (the random number that hid your choice and is needed to reveal it); "
            "use the same --wallet as for `raclette election vote`",
        )

    async def work(client: RpcClient, key: AccountKey) -> dict[str, Any]:
        return await sending.send(
            client, key, (election,), action_step(client, key, lambda _: make_action(client, key))
        )

    result = _run_with_key(sending, sender, rpc, work)
    deadline = at_node(rpc, lambda client: _fetch_deadline(client, election))
    notes = [] if deadline is None else [f"{deadline}; then: raclette election tally {election}"]
    report_outcome(result | _deadline_json(deadline), f"vote in {election} revealed", json, notes)


@examples("raclette election tally sample-0", "raclette election tally sample-0 --csv tally.csv")
@one_line_errors
def tally(
    election: Named,
    verify: Verify = False,
    fingerprint: Fingerprint = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
    csv: Csv = None,
) -> None:
    """Count an election's votes so far. With secret ballots: turnout and trustees, and the result once it exists."""

    async def work(client: RpcClient) -> tuple[dict[str, Any], Deadline | None]:
        if (status := await _query_secret(client, "election", election)) is not None:
            # Secret ballots: add "electorate", which describes the list of voters and its corrections.
            return await with_electorate(Session(client, election), status, warn), None
        # A search of all recoveries has no proof, so with --verify the tally counts enrolled keys.
        by_member = (
            None
            if verify or fingerprint
            else await call_if_supported(client, "raclette_query", "member_tally", [election])
        )
        return by_member or await _fetch_election(client, election, "tally"), await _fetch_deadline(client, election)

    reader = Reader(rpc, wallet, verify, fingerprint)
    counts, deadline = reader.run(work)
    has_trustees = "trustees" in counts  # only secret ballots have trustees
    counts = with_results(counts)  # adds "results"; "winners" then includes tied choices
    if csv is not None:
        # `lag_notes` puts a warning into the file if the node may be behind.
        write_file(csv, (secret_tally_csv if has_trustees else tally_csv)(counts, lag_notes()))
    if json:
        reader.print_json(counts if has_trustees else counts | _deadline_json(deadline))
        return
    if has_trustees:
        results.print_status(counts)
        reader.print_block()  # with --verify, names the proven block
        return
    (result,) = results_of(counts)  # open and sealed elections have one question
    results.print_result(result)
    keys = ("phase", "height", "enrolled", "cast", "unrevealed")
    winners = ", ".join(counts["winners"]) + (" (tie)" if result.tied else "")
    print_pairs("", {key: counts[key] for key in keys} | {"voting over": counts["final"], "winners": winners or None})
    if deadline is not None:
        console.print(str(deadline), markup=False, soft_wrap=True)
    reader.print_block()


@examples("raclette election list", "raclette election list --json")
@one_line_errors
def elections(
    verify: Verify = False,
    fingerprint: Fingerprint = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """List the elections of a chain."""

    async def work(client: RpcClient) -> tuple[list[dict[str, Any]], list[tuple[str, ...]]]:
        """Return the elections as JSON, and as rows of the table."""
        all_details = [await _fetch_election(client, name) for name in await _query(client, "elections")]
        rows: list[tuple[str, ...]] = []
        for details in () if json else all_details:  # only the table shows deadlines
            deadline = _deadline_text(details, await ending_of(client, details))
            rows.append((details["id"], details["question"], ", ".join(details["choices"]), details["phase"], deadline))
        for name in await _secret_names(client):
            details = await _query_secret(client, "election", name)
            choices = [answer for question in details["questions"] for answer in question["answers"]]
            all_details.append(details | {"question": details["title"], "choices": choices, "secret_ballots": True})
            summary = ", ".join(choices) if len(details["questions"]) == 1 else f"{len(details['questions'])} questions"
            next_step = results.describe_next_step(details)
            rows.append((name, details["title"], f"{summary} (secret ballots)", details["phase"], next_step))
        return all_details, rows

    reader = Reader(rpc, wallet, verify, fingerprint)
    all_details, rows = reader.run(work)
    if json:
        reader.print_json(all_details)
        return
    if all_details:
        print_table("", ("election", "question", "choices", "phase", "then"), rows)
    else:
        console.print("no elections")
    reader.print_block()


def _deadline_text(election: dict[str, Any], deadline: Deadline | None) -> str:
    if deadline is not None:
        return str(deadline)
    return "" if election["phase"] == "closed" else "it never closes"


@examples(
    'raclette election open lunch "What for lunch?" -c soup -c salad -v alice -v bob',
    'raclette election open council "Who?" -c Ann -c Bo --voters members.csv --lasting 2days --revealing 1d',
    'raclette election open committee "Who?" -c Ann -c Bo -c Cy --up-to 2 --voters members.csv --lasting 7days '
    "--trustee Dora --trustee Emil --trustee Fay --page https://vote.example.org",
)
@one_line_errors
@signs
def open_election(
    context: typer.Context,
    election: Annotated[
        str, typer.Argument(metavar="ELECTION", help="Name of the election: 1 to 32 characters of a-z, 0-9 and -.")
    ],
    question: Annotated[str, typer.Argument(help="The question; with --questions, the title.")],
    choices: Annotated[
        list[str] | None,
        typer.Option("--choice", "-c", help="A choice; repeat it for at least two (with trustees: Yes, No, Abstain)."),
    ] = None,
    voter: Voters = None,
    voters: VotersFile = None,
    lasting: Annotated[
        str,
        typer.Option(
            help="Voting period: 30min, 1h, 2days, or 60blocks, which a busy chain reaches sooner (default: no end).",
        ),
    ] = "0",
    revealing: Annotated[
        str,
        typer.Option(
            help="Seal the votes until voting ends, with this period for revealing them; written as for --lasting."
        ),
    ] = "0",
    trustee: terms.Trustees = None,
    threshold: terms.Threshold = None,
    page: terms.Page = None,
    links: terms.Links = None,
    until: Annotated[str | None, typer.Option(help='With trustees: the end, such as "2031-05-17 18:00".')] = None,
    up_to: Annotated[int, typer.Option(min=1, help="With trustees: how many choices a voter may select.")] = 1,
    blank: Annotated[bool, typer.Option("--blank", help="With trustees: allow a blank vote.")] = False,
    questions: Annotated[
        Path | None, typer.Option(metavar="FILE", help="With trustees: a TOML file of several questions.")
    ] = None,
    minimum: Annotated[
        int | None, typer.Option(min=1, help="With trustees: the ballots needed for a count (default: 3).")
    ] = None,
    sender: From = None,
    wait: Wait = True,
    again: Again = False,
    payment_id: Id = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
    sheet: voter_list.SheetName = None,
    header: voter_list.Header = None,
    names: voter_list.Names = None,
    emails: voter_list.Emails = None,
    weights: voter_list.Weights = None,
    accept_lines: voter_list.AcceptLines = "",
    skip_lines: voter_list.SkipLines = "",
    yes: preview.Yes = False,
    like: Annotated[
        str | None,
        typer.Option(
            metavar="ELECTION", help="Reuse voters, trustees and page of this secret election or folder of links."
        ),
    ] = None,
) -> None:
    """Open an election, as one of the chain's organisers.

    With --trustee, ballots stay secret and each voter gets a link: see `raclette docs secret-elections`. Otherwise
    each account's vote is permanently public; with --revealing, once it is revealed.
    """
    list_options = Choices(sheet, header, names, emails, weights, accept_lines, skip_lines)
    earlier = None if like is None else earlier_election(like, rpc)
    if earlier is not None:
        refuse(
            given(context) & {"voter", "voters", *Choices._fields},
            "is not for --like; use `election add-voters` afterwards",
        )
        # Reuse the earlier threshold only together with the earlier trustees.
        threshold = threshold or (None if trustee else earlier.threshold)
        trustee, page = trustee or earlier.trustees, page or earlier.page
    if trustee:
        _refuse_sending_options(context)
        refuse(given(context) & {"revealing"}, "makes votes public, and --trustee keeps them secret; use only one")
        if questions is not None and given(context) & {"choices", "up_to", "blank"}:
            raise ConfigError("with --questions, the file has the choices; remove --choice, --up-to and --blank")
        ballot_questions = (
            terms.read_questions(questions)
            if questions
            else [terms.question_of(question, choices, up_to, at_least=1, blank=blank)]
        )
        closes, page_url = terms.end_of(lasting, until), page_of(page)
        organiser.open_secret(
            organiser.OrganiserOptions(election, links, sender, rpc, wallet, yes),
            question,
            ballot_questions,
            earlier.members
            if earlier
            else organiser.listed_members(voter, voters, list_options, typed_command(context)),
            closes=closes,
            names=trustee,
            threshold=threshold,
            minimum=minimum,
            page=page_url,
            json=json,
        )
        return
    # Without trustees, the election is open or sealed.
    refuse(
        [name.replace("_", "-") for name in given(context) & _SECRET_OPTIONS], "is for secret ballots: add --trustee"
    )
    if not choices:
        raise ConfigError("the election has no choices; give --choice at least twice")
    voting, reveal_period = parse_duration(lasting, "--lasting"), parse_duration(revealing, "--revealing")
    if reveal_period.number and not voting.number:  # `number` is seconds or blocks; 0 means no such period
        raise Refused("no-end", "a sealed election has to close before votes are revealed: add --lasting")

    listed = listed_voters(voter, voters, list_options)
    sending = Sender("open-election", wallet, wait, again, payment_id)

    async def work(client: RpcClient, key: AccountKey) -> dict[str, Any]:
        await _query(client, "elections")  # raises if the chain has no elections
        addresses = await addresses_of(client, Wallet(wallet), listed)

        async def make_action(recorder: StepRecorder) -> Action:
            if await _query(client, "election", election) is not None:
                message = f"there is an election {election} already; to add voters: raclette election add-voters"
                raise Refused("election-exists", f"{message} {election} …")
            schedule = await schedule_of(client, voting, reveal_period, len(addresses))
            recorder.details["warnings"] = list(schedule.notes)  # becomes part of `result`
            return _open_action(election, question, choices, schedule, key, addresses[:VOTERS_PER_ACTION_MAX])

        # The opening transaction enrols the first voters, and further transactions enrol the rest.
        contents = (election, question, choices, *voting, *reveal_period, addresses)
        others = enrolment_steps(client, key, election, addresses[VOTERS_PER_ACTION_MAX:])
        steps = (action_step(client, key, make_action), *others)
        return await _await_enrolment(client, election, addresses, sending.send(client, key, contents, *steps))

    result = _run_with_key(sending, sender, rpc, work)
    deadline_json: dict[str, Any] = ENDLESS
    deadlines: list[str] = []
    if "waits" not in result:
        deadline_json, deadlines = at_node(rpc, lambda client: _new_deadlines(client, election))
    what = f"election {election} with {result['voters']} voter{'s' if result['voters'] > 1 else ''}"
    # Tell the organiser which choices count as abstentions. The dict describes a question that takes one answer.
    abstentions = abstention_note({"answers": [*map(same_text, choices)], "max": 1})
    report_outcome(result | deadline_json, what, json, [*deadlines, abstentions, *result.get("warnings", ())])


@examples("raclette election add-voters lunch -v carol", "raclette election add-voters board --voters members.csv")
@one_line_errors
@signs
def add_voters(
    context: typer.Context,
    election: Named,
    voter: Voters = None,
    voters: VotersFile = None,
    links: terms.Links = None,
    sender: From = None,
    wait: Wait = True,
    again: Again = False,
    payment_id: Id = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
    sheet: voter_list.SheetName = None,
    header: voter_list.Header = None,
    names: voter_list.Names = None,
    emails: voter_list.Emails = None,
    weights: voter_list.Weights = None,
    accept_lines: voter_list.AcceptLines = "",
    skip_lines: voter_list.SkipLines = "",
    yes: preview.Yes = False,
    keep_link: Annotated[
        bool, typer.Option("--keep-link", help="With trustees: keep the links of addresses that the list corrects.")
    ] = False,
) -> None:
    """Enrol more voters in an election that you have opened.

    Enrolled voters are skipped. A transaction takes 500 voters; if one fails, the same command continues.
    With secret ballots, the new voters' links go into a new file.
    """
    list_options = Choices(sheet, header, names, emails, weights, accept_lines, skip_lines)
    if at_node(rpc, lambda client: _query_secret(client, "election", election)) is not None:
        _refuse_sending_options(context)
        options = organiser.OrganiserOptions(election, links, sender, rpc, wallet, yes)
        if voters is not None and not keep_link:
            organiser.refuse_file_of_links(options, voters)
        members = organiser.listed_members(voter, voters, list_options, typed_command(context))
        organiser.add_secret(options, members, json, keeps_links=keep_link)
        return
    misplaced = [name.replace("_", "-") for name in given(context) & _LIST_OPTIONS]
    refuse(misplaced, f"is for secret ballots, which {election} does not have")
    listed = listed_voters(voter, voters, list_options)
    sending = Sender("add-voters", wallet, wait, again, payment_id)

    async def work(client: RpcClient, key: AccountKey) -> dict[str, Any]:
        await _query(client, "elections")  # raises if the chain has no elections
        members = await addresses_of(client, Wallet(wallet), listed)
        voted = await having_voted(client, election, members)
        addresses = [address for address in members if address not in voted]
        if not addresses:
            return {"voters": len(members), "new": 0}
        new = len(await not_enrolled(client, election, addresses))
        steps = enrolment_steps(client, key, election, addresses)
        result = await _await_enrolment(
            client, election, addresses, sending.send(client, key, (election, addresses), *steps)
        )
        return result | {"voters": len(members), "new": new}

    result = _run_with_key(sending, sender, rpc, work)
    new = result["new"]
    what = f"{new} more voter{'' if new == 1 else 's'} in {election}"
    if already_enrolled := result["voters"] - new:
        what += f" ({already_enrolled} enrolled already)"
    if "hash" in result or json:  # there is a hash only if a transaction was sent
        report_outcome(result, what, json)
    else:
        console.print(f"{what}: nothing was sent", markup=False, soft_wrap=True)


async def _await_enrolment(
    client: RpcClient, election: str, voters: Sequence[bytes], sending: Awaitable[dict[str, Any]]
) -> dict[str, Any]:
    """Await a call of `Sender.send`, and add "voters", the length of the list, to its result.

    If a transaction has failed or is unconfirmed, also add "enrolled": how many of them the chain has so far.
    """

    async def report_enrolled() -> dict[str, int]:
        with suppress(RpcError, Unreachable):  # the outcome is still worth printing
            if enrolled := len(voters) - len(await not_enrolled(client, election, voters)):
                errors.print(f"warning: {enrolled} of {len(voters)} listed voters are enrolled", soft_wrap=True)
            return {"enrolled": enrolled}
        return {}

    try:
        result = (await sending) | {"voters": len(voters)}
    except RpcError, Refused:
        if len(voters) > VOTERS_PER_ACTION_MAX:  # several transactions, of which some may have succeeded
            await report_enrolled()
        raise
    is_incomplete = "waits" in result or not result.get("succeeded", True)
    return (result | await report_enrolled()) if is_incomplete else result


async def _new_deadlines(client: RpcClient, name: str) -> tuple[dict[str, Any], list[str]]:
    """Return the end of a new election's voting as JSON, and a sentence each on when voting and revealing end."""
    found = await _query(client, "election", name)
    if found is None:
        return ENDLESS, [f"once it is in a block, this shows its end: raclette election tally {name}"]
    deadlines = [await ending_of(client, found, phase) for phase in ("voting", "revealing")]
    lines = [str(deadline) for deadline in deadlines if deadline is not None]
    return _deadline_json(deadlines[0]), lines or ["it never closes"]


def _open_action(
    name: str, question: str, choices: Sequence[str], schedule: Schedule, key: AccountKey, voters: Sequence[bytes]
) -> Open:
    opens, closes, reveals, is_timed, _ = schedule  # Unix times if `is_timed`, else heights; `reveals` ends revealing
    # Normalise the texts, so that choices that look the same are equal.
    question_text, *choice_texts = (same_text(text).encode() for text in (question, *choices))
    return Open(
        Election(name.encode(), question_text, tuple(choice_texts), opens, closes, reveals, key.address, is_timed),
        tuple(voters),
    )

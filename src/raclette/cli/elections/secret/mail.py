"""`raclette election mail`: invitations and reminders through the organiser's mail server.

Each mail has a voter's *link*, a personal URL that holds the key of a voting account. The command reads the links, asks
a node which are still unused, sends a test, and then mails the voters. A journal file beside the links records each
mail, so that a repeated command sends none twice in a *round*. Round 0 is the invitation; later ones are reminders.

An `Invitation` is a row of the organiser's list: a person (`member`), a `link`, and the base URL of the node's election
pages (`page`). A person whose link was replaced may have several. A `Mailing` sends the mails and tracks each account:

- sent: the mail server has accepted the mail.
- uncertain: the server's reply is missing. The mail may have arrived, so only --again resends it.
- remaining: not tried yet, or refused. People without a usable address are not counted here.
"""

import os
import re
import time
from collections.abc import Sequence
from email.utils import unquote
from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.cli import prompts
from raclette.cli.commands import examples
from raclette.cli.elections.secret.desk import account_of, find_among
from raclette.cli.elections.secret.pinned import in_session
from raclette.cli.elections.secret.results import report, warn_if_local, warn_if_sample
from raclette.cli.output import Json, errors, fail, one_line_errors, readable
from raclette.cli.progress_bars import progress_bar
from raclette.cli.prompts import ask
from raclette.cli.verified import warn
from raclette.ledgers.poll.secret.records import CEREMONY, VOTING
from raclette.primitives.errors import ConfigError, Refused
from raclette.wallet.secret_elections.link_files import Invitation, by_person
from raclette.wallet.secret_elections.mail import messages
from raclette.wallet.secret_elections.mail.journal import SENT, UNCERTAIN, open_journal
from raclette.wallet.secret_elections.mail.mailing import Mailing, local_end
from raclette.wallet.secret_elections.mail.smtp import Server
from raclette.wallet.secret_elections.mail.sources import read_source
from raclette.wallet.secret_elections.members import member_of
from raclette.wallet.secret_elections.session import Session
from raclette.webapp.site import STATIC

PASSWORD_VARIABLE = "RACLETTE_SMTP_PASSWORD"
STARTTLS_PORT, IMPLICIT_PORT = 587, 465
# Headings of the report's lists of people, by JSON key.
_HEADINGS = {
    "without_address": "without a usable address; give them their printed QR slips",
    "uncertain": "uncertain, since sending was interrupted; ask them, or use --again NAME",
    "remaining": "still to be mailed",
}


def _parse_server(address: str, tls: str | None, user: str) -> Server:
    """Parse --server and --tls, and get the password unless `user` is "" (no login). Raises ConfigError."""
    parsed = re.fullmatch(r"([\w.-]+)(?::([1-9][0-9]{0,4}))?", address)
    if parsed is None or int(parsed[2] or 0) > 65535:
        raise ConfigError(f"--server {address!r} is not a server address; write HOST or HOST:PORT")
    if tls not in (None, "starttls", "implicit"):
        raise ConfigError(f"--tls {tls!r} is unknown; accepted: starttls or implicit")
    port = int(parsed[2] or (IMPLICIT_PORT if tls == "implicit" else STARTTLS_PORT))
    password = user and (os.environ.get(PASSWORD_VARIABLE) or ask(f"Mail password of {user}", is_hidden=True))
    if not (user + password).isascii():
        raise ConfigError("the mail user or password is not ASCII; use ASCII only, for example an app password")
    has_implicit_tls = tls == "implicit" if tls else port == IMPLICIT_PORT
    return Server(parsed[1], port, has_implicit_tls, user, password)


def _load_letter(message: Path | None, language: str | None, remind: bool) -> messages.Letter:
    if message is None:
        return messages.translated(
            messages.REMINDER if remind else messages.INVITATION, language or "en", STATIC / "texts"
        )
    if language:
        raise ConfigError("--language chooses a built-in text, and --message your own; use only one of them")
    return messages.read_letter(message)


def _fetch_unused_links(
    invitations: Sequence[Invitation], rpc: str | None
) -> tuple[dict[str, Any], dict[str, Invitation]]:
    """Return the election's status, and the links that are valid and have not voted, by account."""

    async def read(session: Session) -> tuple[dict[str, Any], list[dict[str, Any]]]:
        status = await session.status()
        if status["phase"] == CEREMONY:  # the trustees are still generating the election's key
            raise Refused("election-pending", f"{session.name} has not begun; mail when the trustees have made the key")
        if status["phase"] != VOTING:
            raise Refused(
                "election-closed",
                f"{session.name} is {status['phase']}, so its invitation links can no longer be used to vote",
            )
        # Fetch all voters. Querying the links one by one, in the list's order, would tell the node who owns each.
        return status, await session.pages("voters", hex(status["height"]))

    # A link's optional pin, "UUID-CHAIN", names the election and the chain against which answers are verified.
    first = next((one for one in invitations if one.link.pin), invitations[0])
    # Connect to the node and run `read`. `enrolled` has the chain's record of each voter whose link is valid.
    status, enrolled = in_session(rpc or first.page, first.link.name, first.link.pin, read)
    links = {account_of(one): one for one in invitations}
    if not any(voter["account"] in links for voter in enrolled):
        raise ConfigError(f"none of these invitation links is valid in {first.link.name}; give the current invitations")
    unused = {voter["account"] for voter in enrolled if not voter["ballots"]}
    _, _, pinned_chain = first.link.pin.partition("-")
    if not pinned_chain:
        warn(
            "these voting links lack the chain's fingerprint, so the node's answers (title, end time, who has voted) "
            "are not proven; use a node that you trust"
        )
    if status["closes_at"] <= time.time():
        warn(f"by this computer's clock, voting ended on {local_end(status['closes_at'])}; check clock and node")
    if absent := len(unused - links.keys()):
        warn(
            f"voters who have not voted and whose current invitation link is missing from this list: {absent:,}; to "
            "mail those too, give the newest, complete list"
        )
    return status, {account: one for account, one in links.items() if account in unused}


def _links_to_resend(
    names: Sequence[str], invitations: Sequence[Invitation], unused: dict[str, Invitation], source: Path
) -> dict[str, Invitation]:
    """Return one unused link for each name in --again, by account. Raises ConfigError, which may name `source`."""
    people, selected = by_person(invitations), {}
    for name in names:
        accounts = [account for account in map(account_of, find_among(people, name, source)) if account in unused]
        if not accounts:
            raise ConfigError(
                f"--again {name!r}: this voter's invitation link is used, removed or replaced; only unused links are "
                "mailed"
            )
        selected[accounts[0]] = unused[accounts[0]]
    return selected


def _print_stderr(text: str) -> None:
    errors.print("\n".join(map(readable, text.split("\n"))), markup=False, soft_wrap=True)


def _send(mailing: Mailing, server: Server, pause: int, *, test: bool, yes: bool) -> None:
    """Show a sample, mail a test and ask (unless `yes`), then mail the voters. With `test`, mail only the test."""
    sample, count = mailing.sample(), len(mailing.remaining())
    recipient = mailing.voters[mailing.remaining()[0]].member.email
    _print_stderr(f"From: {mailing.sender}\nTo: {recipient}\nSubject: {sample.subject}\n\n{sample.text}\n")
    _print_stderr(f"to send: {count:,}; sent earlier, according to {mailing.journal.path}: {mailing.sent_earlier:,}")
    if test or not yes:
        mailing.send_test(server)
        _print_stderr(f"a test with a dummy link was sent to {mailing.sender.email}")
        if test:
            return
        typer.confirm("Check that it has arrived. Send the real links?", err=True, abort=True)
    with progress_bar() as bar:
        task = bar.add_task("mailing", total=count)
        for _ in mailing.deliver(server):  # yields after each mail, accepted or refused
            bar.advance(task)
            time.sleep(pause)


def _report(mailing: Mailing, skipped: int, json: bool) -> None:
    """Print what was sent, and who still lacks a mail. `skipped` counts the links that are used or no longer valid."""
    members = {account: one.member for account, one in mailing.voters.items()}
    sent = [*mailing.noted.values()].count(SENT)  # `noted` has the outcomes of this run only
    earlier, round_ = mailing.sent_earlier, mailing.journal.round
    result = {"election": mailing.status["id"], "round": round_, "journal": str(mailing.journal.path)}
    result |= {"sent": sent, "sent_earlier": earlier, "skipped": skipped}
    lines = [f"sent: {sent:,}; sent earlier: {earlier:,}; links skipped as used, removed or replaced: {skipped:,}"]
    had_nothing_to_send = not (mailing.noted or mailing.remaining())
    if round_ and earlier and had_nothing_to_send:  # earlier runs have finished this reminder
        lines.append(f"for a further reminder, use --round {round_ + 1}")
    lists = {
        "without_address": [account for account, one in members.items() if not messages.is_address(one.email)],
        "uncertain": mailing.in_state(UNCERTAIN),
        "remaining": mailing.remaining(),
    }
    for key, accounts in lists.items():
        people = [(members[account], mailing.refusals.get(account)) for account in accounts]
        result[key] = [{"name": one.name, "email": one.email, "refusal": refusal} for one, refusal in people]
        if people:
            lines.append(f"{len(people):,} {_HEADINGS[key]}:")
            lines += [f"  {one}, refused: {refusal}" if refusal else f"  {one}" for one, refusal in people]
    report(result, lines, json)


@examples(
    "raclette election mail board-invitations.csv --server smtp.example.org --sender club@example.org",
    "raclette election mail board-links --server smtp.example.org --sender club@example.org --remind",
)
@one_line_errors
def mail(
    links: Annotated[Path, typer.Argument(help="The page's mail-merge file, or the folder of links.")],
    server: Annotated[str, typer.Option(metavar="HOST[:PORT]", help="Your SMTP server; port 587 by default.")],
    sender: Annotated[str, typer.Option(help="Your mail address, alone or in angle brackets after your name.")],
    user: Annotated[str | None, typer.Option(help="The login, if it is not that address.")] = None,
    no_login: Annotated[bool, typer.Option("--no-login", help="For a server that needs no password.")] = False,
    tls: Annotated[
        str | None, typer.Option(metavar="MODE", help="Encryption: starttls, or implicit (default on port 465).")
    ] = None,
    message: Annotated[
        Path | None, typer.Option(metavar="FILE", help="A file with your subject, an empty line and your text.")
    ] = None,
    language: Annotated[str | None, typer.Option(help="Language of the built-in text, such as de; else en.")] = None,
    remind: Annotated[bool, typer.Option("--remind", help="Remind those who have not voted.")] = False,
    round_: Annotated[int | None, typer.Option("--round", min=1, help="With --remind: 2 for a second one.")] = None,
    again: Annotated[list[str] | None, typer.Option(metavar="NAME", help="Mail only this voter, even twice.")] = None,
    pause: Annotated[int, typer.Option(min=0, max=120, help="Seconds to wait after each message.")] = 0,
    test: Annotated[bool, typer.Option("--test", help="Send only the test, to the sender.")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Send without a test and without asking.")] = False,
    rpc: Annotated[str | None, typer.Option(help="URL of a node, in place of the address in the links.")] = None,
    json: bool = Json,
) -> None:
    """Mail each voter's link through your own mail server. After an interruption, repeat the command.

    The password is asked for, or read from $RACLETTE_SMTP_PASSWORD. Your mail provider can read the links: see
    `raclette docs invitations-by-mail`.
    """
    author = member_of(sender)  # splits "Name <address>"
    if not messages.is_address(author.email):
        raise ConfigError(f"--sender {sender!r} is not a mail address; give an ASCII address, or Name <address>")
    author = author._replace(name=unquote(author.name))
    if user and no_login:
        raise ConfigError(f"--user {user!r} contradicts --no-login; use only one of them")
    if round_ and not remind:
        raise ConfigError(f"--round {round_} says which reminder to send, so it works only for reminders; add --remind")
    if not (yes or test or prompts.is_terminal()):
        raise ConfigError("there is no terminal to ask on; add --test for a test message, or --yes to send all")
    letter, invitations = _load_letter(message, language, remind), read_source(links)
    status, unused = _fetch_unused_links(invitations, rpc)
    warn_if_sample(status)  # the organiser may be a sample account, whose key is public
    for page in sorted({one.page for one in unused.values()}):
        warn_if_local(page)  # voters on other machines cannot open a link to localhost
    voters = _links_to_resend(again, invitations, unused, links) if again else unused
    journal_path = (links if links.is_dir() else links.parent) / f"{invitations[0].link.name}-mail.journal"
    # --remind without --round is round 1. Opening the journal also locks its folder against other commands.
    with open_journal(journal_path, round_ or int(remind)) as journal:
        mailing = Mailing(voters, status, letter, author, journal, is_repeat=bool(again))
        # Parsing may prompt for the password, so it is done only if there is something to send.
        smtp_server = (
            _parse_server(server, tls, "" if no_login else user or author.email) if mailing.remaining() else None
        )
        try:
            if smtp_server:
                _send(mailing, smtp_server, pause, test=test, yes=yes)
            elif test:
                warn("no test was sent, since no voter remains to be mailed")
        finally:  # after an error or Ctrl-C, too, the organiser must learn who was mailed
            _report(mailing, len(invitations) - len(unused), json)
    if not test and (undelivered := len(mailing.remaining()) + len(mailing.in_state(UNCERTAIN))):
        fail(f"messages that the mail server refused or did not confirm: {undelivered:,}")

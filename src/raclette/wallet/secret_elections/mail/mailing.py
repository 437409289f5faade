"""Mails voting links to the voters, for one *round*: the invitation, or one reminder.

Each link votes through its own account on the chain, so that account identifies the voter here. The `Journal` records
each message's state on disk, so that the next *run* of the command continues the round where this one stopped:

- no state: not tried yet.
- UNCERTAIN: transmission began, but the server's reply is missing. It may have arrived, so it is not resent unasked.
- SENT: the server has accepted it.
- REFUSED: it certainly was not sent, so it can be tried again.
"""

import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from raclette.store.times import format_time
from raclette.wallet.secret_elections.link_files import Invitation
from raclette.wallet.secret_elections.mail import smtp
from raclette.wallet.secret_elections.mail.journal import REFUSED, SENT, UNCERTAIN, Journal
from raclette.wallet.secret_elections.mail.messages import Letter, encode, is_address
from raclette.wallet.secret_elections.members import Member

RECONNECT_PAUSE_S = 5
# A recipient is *deferred* if the server refuses it temporarily and names no cause. This many in a row probably mean
# that we have hit a sending quota.
_DEFERRED_MAX = 3


def local_end(seconds: int) -> str:
    """Format the election's end, a Unix time, in the local zone and without words: "2030-05-01 18:00 (UTC+02:00)"."""
    return format_time(seconds, "%Y-%m-%d %H:%M (UTC%:z)", zone=None)


@dataclass
class Mailing:
    """One run's work on a round of mail."""

    voters: Mapping[str, Invitation]  # the recipient and link of each account that has not voted
    status: Mapping[str, Any]  # the election's state; only "title" and "closes_at" are used
    letter: Letter  # the template, whose placeholders `_letter_to` fills
    sender: Member
    journal: Journal
    # Whether to mail all `voters`, whatever earlier runs have sent. Progress is then read from `noted`.
    is_repeat: bool = False
    # The state of each account that this run has tried. The journal also includes earlier runs.
    noted: dict[str, str] = field(default_factory=dict)
    # The accounts that this run has given up on because the server refused their address, with its reply.
    refusals: dict[str, str] = field(default_factory=dict)
    # The number of `voters` that the journal had as sent before this run.
    sent_earlier: int = field(init=False)

    def __post_init__(self) -> None:
        self.sent_earlier = sum(self.journal.states.get(account) == SENT for account in self.voters)

    def in_state(self, state: str | None) -> list[str]:
        """Return the accounts whose message is in `state` (None: untried), except those without a valid email."""
        states = self.noted if self.is_repeat else self.journal.states
        matching = (account for account in self.voters if states.get(account) == state)
        return [account for account in matching if is_address(self.voters[account].member.email)]

    def remaining(self) -> list[str]:
        """Return the accounts still to be mailed: the untried, then the refused, oldest refusal first.

        A refusal can end a run. In this order, the next run does not begin with the same failing message.
        """
        refused = set(self.in_state(REFUSED))
        # The journal orders the accounts by their last update.
        return self.in_state(None) + [account for account in self.journal.states if account in refused]

    def _letter_to(self, voter: Invitation) -> Letter:
        about = {"title": self.status["title"], "end": local_end(self.status["closes_at"])}
        return self.letter.filled(about | {"name": voter.member.name or voter.member.email, "link": voter.url})

    def sample(self) -> Letter:
        """Return the next message, with a link that cannot vote. At least one account must remain."""
        voter = self.voters[self.remaining()[0]]
        return self._letter_to(voter._replace(link=voter.link._replace(secret="TEST")))

    def send_test(self, server: smtp.Server) -> None:
        """Send the sample to the sender. Raises MailError."""
        address = self.sender.email
        with smtp.connected(server) as connection:
            smtp.send(connection, address, address, encode(self.sample(), self.sender, address))

    def _note(self, account: str, state: str) -> None:
        self.noted[account] = state
        self.journal.note(account, state)

    def deliver(self, server: smtp.Server) -> Iterator[None]:
        """Send the remaining messages, and yield after each that is accepted or refused. Raises MailError, OSError.

        The yields let the caller show progress. After a transient failure, it reconnects only if the failed connection
        has delivered a message, so that it cannot loop forever.
        """
        while accounts := [account for account in self.remaining() if account not in self.refusals]:
            sent_before = len(self.in_state(SENT))
            try:
                yield from self._deliver_in_one_connection(server, accounts)
            except smtp.MailError as error:
                if not error.is_transient or len(self.in_state(SENT)) == sent_before:
                    raise
                time.sleep(RECONNECT_PAUSE_S)

    def _deliver_in_one_connection(self, server: smtp.Server, accounts: list[str]) -> Iterator[None]:
        # The current streak of temporarily refused recipients.
        deferred: list[str] = []
        with smtp.connected(server) as connection:
            for account in accounts:
                voter = self.voters[account]
                # After a refusal the journal returns to its earlier state, if any: with `is_repeat` that may be SENT.
                state_if_refused = self.journal.states.get(account, REFUSED)
                message = encode(self._letter_to(voter), self.sender, voter.member.email)
                # `smtp.send` calls this just before it transmits the content.
                mark_uncertain = partial(self._note, account, UNCERTAIN)
                try:
                    smtp.send(connection, self.sender.email, voter.member.email, message, mark_uncertain)
                except smtp.MessageRefused as refusal:
                    self.journal.note(account, state_if_refused)
                    self.noted[account] = REFUSED
                    if not isinstance(refusal, smtp.RecipientRefused):
                        raise  # the cause is not this one address, so give up the connection
                    self.refusals[account] = str(refusal)
                    deferred = [*deferred, account] if refusal.is_transient else []
                    if len(deferred) == _DEFERRED_MAX:
                        # These recipients are probably not at fault, so let `deliver` retry them.
                        for deferred_account in deferred:
                            del self.refusals[deferred_account]
                        problem = f"the mail server deferred {_DEFERRED_MAX} recipients in a row: {refusal}"
                        raise smtp.MailError(f"{problem}; repeat the command later", is_transient=True) from None
                else:
                    self._note(account, SENT)
                    deferred = []
                yield

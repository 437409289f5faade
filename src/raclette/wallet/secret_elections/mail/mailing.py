"""Mails voting links to the voters, for one *round*: the invitation, or one reminder.

Each link is identified by its account. The `Journal` records each message's state on disk, so that a repeated command
continues where the last one stopped. A message stays UNCERTAIN if the server's reply was lost, and is then not resent
automatically.
"""

import re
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
# If the server temporarily refuses this many recipients in a row without a cause, it has probably hit a sending quota.
_DEFERRED_MAX = 3


def local_end(seconds: int) -> str:
    """Format a time in this computer's zone, in a form that suits every language."""
    text = format_time(seconds, "%Y-%m-%d %H:%M (UTC%z)", zone=None)
    return re.sub(r"(UTC[+-]\d\d)", r"\1:", text)  # Python 3.11 lacks %:z


@dataclass
class Mailing:
    """One round of mail.

    `voters` has the invitations that have not been used to vote, by account. `status` is the election's status. With
    `is_repeat`, voters get the message even if an earlier run has sent it to them.
    """

    voters: Mapping[str, Invitation]
    status: Mapping[str, Any]
    letter: Letter
    sender: Member
    journal: Journal
    is_repeat: bool = False
    # The states that this run has noted, and the server's replies to refused recipients, by account.
    noted: dict[str, str] = field(default_factory=dict)
    refusals: dict[str, str] = field(default_factory=dict)
    # The number of `voters` that the journal had as sent before this run.
    sent_earlier: int = field(init=False)

    def __post_init__(self) -> None:
        self.sent_earlier = sum(self.journal.states.get(account) == SENT for account in self.voters)

    def in_state(self, state: str | None) -> list[str]:
        """Return the accounts with a usable address in a state of the journal; None selects the untried."""
        states = self.noted if self.is_repeat else self.journal.states
        return [key for key, one in self.voters.items() if states.get(key) == state and is_address(one.member.email)]

    def remaining(self) -> list[str]:
        """Return the accounts still to be mailed. The latest refusal comes last, so that none blocks the others."""
        refused = set(self.in_state(REFUSED))
        # The journal orders the accounts by their last update.
        return self.in_state(None) + [account for account in self.journal.states if account in refused]

    def _letter_to(self, voter: Invitation) -> Letter:
        about = {"title": self.status["title"], "end": local_end(self.status["closes_at"])}
        return self.letter.filled(about | {"name": voter.member.name or voter.member.email, "link": voter.url})

    def sample(self) -> Letter:
        """Return the next message, with a link that cannot vote."""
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

        After a transient failure, reconnect if that connection has delivered a message.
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
                # A refused repeat must not make the journal forget the first message.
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
                        raise
                    self.refusals[account] = str(refusal)
                    deferred = [*deferred, account] if refusal.is_transient else []
                    if len(deferred) == _DEFERRED_MAX:
                        # These recipients are probably not at fault, so let `deliver` retry them.
                        for one in deferred:
                            del self.refusals[one]
                        problem = f"the mail server deferred {_DEFERRED_MAX} recipients in a row: {refusal}"
                        raise smtp.MailError(f"{problem}; repeat the command later", is_transient=True) from None
                else:
                    self._note(account, SENT)
                    deferred = []
                yield

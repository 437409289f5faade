"""Description of what clients do beside the workload, as a part of `SimConfig`.

The *workload* is a simulation's regular stream of transactions. A `Usage` adds up to three other kinds of traffic,
from accounts that the workload does not use. This file has only the data; `clients.py` sends the transactions.

- *Payers* send `Payment`s with chosen nonces, fees and sizes, to test mempools.
- *Members* make `Attempt`s to use, grant or revoke permissions, to test a permissioned chain.
- An organiser, a trustee and voters hold an election with encrypted ballots, by a script from `election.py`.

Nodes, payers and members are each numbered from 0. Times are virtual nanoseconds.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from raclette.ledgers import traits_of
from raclette.ledgers.traits import ELECTIONS
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import SECOND

# How many accounts of each kind there are.
PAYERS, MEMBERS = 3, 5
# The values of `Attempt.action`.
KINDS = (
    "send",  # a plain transaction
    "create",  # deploy a contract directly
    "create-by-call",  # deploy one through another contract
    "delegate",  # give an account code by EIP-7702
    "grant",
    "revoke",
    "paid",  # a grant that is invalid because it carries money
    "garbled",  # a grant that is invalid because its subject is in upper case
)
CONTRACT_KINDS = KINDS[1:4]  # the three that deploy code
# Values of `Usage.election`. The organiser closes the elections 1 to `ELECTION_VARIANTS`. `TIMED_ELECTION`, which must
# be the highest value, closes by itself `DEADLINE_S` seconds after the start of the run.
ELECTION_VARIANTS = 2
TIMED_ELECTION = 3
DEADLINE_S = 10


@dataclass(frozen=True, slots=True)
class Payment:
    """A payer's transfer to itself with `padding` bytes of data, first offered to `node` at `at` ns.

    Its client retries until a node acknowledges it. Of a payer's payments with the same nonce, one must be executed.
    """

    at: int
    node: int
    payer: int
    nonce: int
    fee: int = 0
    padding: int = 0


@dataclass(frozen=True, slots=True)
class Attempt:
    """A member's transaction that the chain may refuse. It is offered once, to `node` at `at` ns.

    `action` is one of `KINDS`. The nonce is the member's next one as an honest node sees it, plus `ahead`; so a
    positive `ahead` leaves a gap. A grant or revocation gives or takes the comma-separated permissions `names`, such
    as "send,deploy"; `subjects` are the members who get or lose them.
    """

    at: int
    node: int
    member: int
    action: str
    names: str = ""
    subjects: tuple[int, ...] = ()
    ahead: int = 0


@dataclass(frozen=True, slots=True)
class Usage:
    """All clients beside the workload, and what they need in genesis.

    Without `deadline_blocks` (the genesis option `deadlineBlocks`), a chain makes empty blocks until the deadline.
    """

    payments: tuple[Payment, ...] = ()
    gas_limit: int = 0  # of a block; 0 for the default
    restricted: tuple[str, ...] = ()  # permissions, such as "send", that only the accounts on a list in genesis have
    by_alloc: bool = False  # where it can, genesis replaces that list by "alloc": all accounts that it funds
    attempts: tuple[Attempt, ...] = ()
    election: int = 0  # which scripted election runs; 0 for none
    deadline_blocks: bool = True

    @property
    def end(self) -> int:
        """The virtual time by which every payment and attempt has been submitted once."""
        times = [payment.at for payment in self.payments] + [attempt.at for attempt in self.attempts]
        return max(times, default=0)

    def check(self, ledger: str) -> None:
        """Raise ConfigError for a part that the ledger cannot run, or an unknown election or action."""
        traits = traits_of(ledger)
        if self.payments and traits.model != "accounts":
            raise ConfigError(f"usage.payments: the ledger {ledger} has no transfers between accounts")
        if self.election and ELECTIONS not in traits.capabilities:
            raise ConfigError(f"usage.election: the ledger {ledger} has no elections")
        if not 0 <= self.election <= TIMED_ELECTION:
            raise ConfigError(f"usage.election: {self.election}; accepted are 0 to {TIMED_ELECTION}")
        for index, attempt in enumerate(self.attempts):
            if attempt.action not in KINDS:
                raise ConfigError(f"usage.attempts.{index}.action: {attempt.action!r}; accepted are {', '.join(KINDS)}")

    def simpler(self) -> Iterator[Usage]:
        """Yield copies that each lack one part, with which the caller tries to reproduce a failing run."""
        if self.election:
            yield replace(self, election=0)
        if self.restricted:
            yield replace(self, restricted=(), attempts=())
        if self.gas_limit:
            yield replace(self, gas_limit=0)
        if self.payments:
            yield replace(self, payments=())
        # Remove only a payer's highest nonce, since payments behind a gap could never be executed.
        highest_nonces = dict(sorted((one.payer, one.nonce) for one in self.payments))  # a payer's last pair wins
        for payer, nonce in sorted(highest_nonces.items()):
            remaining = tuple(one for one in self.payments if (one.payer, one.nonce) != (payer, nonce))
            yield replace(self, payments=remaining)
        for index in range(len(self.attempts)):
            yield replace(self, attempts=self.attempts[:index] + self.attempts[index + 1 :])

    def describe(self) -> list[str]:
        """Return lines for a transcript."""
        lines = [f"blocks of {self.gas_limit} gas"] if self.gas_limit else []
        if self.payments:
            lines.append(f"{len(self.payments)} payments from {min(one.at for one in self.payments) / SECOND:g} s on")
        if self.election:
            lines.append(f"secret election {self.election}" + ("" if self.deadline_blocks else ", no deadlineBlocks"))
        if self.restricted:
            lines.append(f"genesis restricts {', '.join(self.restricted)}")
        for one in self.attempts:
            action = " ".join(filter(None, (one.action, one.names, *map(str, one.subjects))))
            lines.append(f"{one.at / SECOND:>9.3f} s  member {one.member} at n{one.node:02d}: {action}")
        return lines


NO_USAGE = Usage()

"""Description of what clients do beside the workload, as a part of `SimConfig`.

The *workload* is a simulation's regular stream of transactions. These further clients test mempools, permissions and
secret elections; `clients.py` runs them.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from raclette.ledgers import traits_of
from raclette.ledgers.traits import ELECTIONS
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import SECOND

# The numbers of *payers*, which make payments, and of *members*, whose permissions change. The workload uses neither.
PAYERS, MEMBERS = 3, 5
# Actions of an `Attempt`: a plain transaction; three ways to deploy code (directly, through a contract, by EIP-7702);
# two changes of permissions; and two invalid grants, one that carries money and one with an upper-case subject.
KINDS = ("send", "create", "create-by-call", "delegate", "grant", "revoke", "paid", "garbled")
CONTRACT_KINDS = KINDS[1:4]
# The number of prepared secret elections that their organiser closes.
ELECTION_VARIANTS = 2
# The number of one more variant, which closes at a deadline, and that deadline in seconds from the start of the run.
TIMED_ELECTION, DEADLINE_S = 3, 10


@dataclass(frozen=True, slots=True)
class Payment:
    """A transfer with `padding` bytes of data, first offered to `node` at `at` ns.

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

    `action` is one of `KINDS`. The nonce is the member's next one at that node, plus `ahead`. A grant or revocation
    concerns the permissions `names`, such as "send,deploy", of the members `subjects`.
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

    `gas_limit` is that of a block (0: the default). `restricted` names the permissions that genesis restricts, by a
    list or, with `by_alloc`, by the word "alloc". `election` is the variant of the secret election, from 1 (0: none).
    Without `deadline_blocks`, the chain makes empty blocks until a timed election ends, as older chains do.
    """

    payments: tuple[Payment, ...] = ()
    gas_limit: int = 0
    restricted: tuple[str, ...] = ()
    by_alloc: bool = False  # "alloc" permits all accounts that genesis funds
    attempts: tuple[Attempt, ...] = ()
    election: int = 0
    deadline_blocks: bool = True

    @property
    def end(self) -> int:
        """The virtual time by which every payment and attempt has been submitted once."""
        times = [payment.at for payment in self.payments] + [attempt.at for attempt in self.attempts]
        return max(times, default=0)

    def check(self, ledger: str) -> None:
        """Raise ConfigError for a part that the ledger cannot run, or a number out of range."""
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

    def simpler(self) -> Iterator["Usage"]:
        """Yield smaller copies, to shrink a failing run. Payments lose the highest nonces, so that no gap remains."""
        if self.election:
            yield replace(self, election=0)
        if self.restricted:
            yield replace(self, restricted=(), attempts=())
        if self.gas_limit:
            yield replace(self, gas_limit=0)
        if self.payments:
            yield replace(self, payments=())
        # The dict keeps the last of each payer's sorted pairs.
        highest_nonces = dict(sorted((one.payer, one.nonce) for one in self.payments))
        for last in sorted(highest_nonces.items()):
            yield replace(self, payments=tuple(one for one in self.payments if (one.payer, one.nonce) != last))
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

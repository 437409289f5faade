"""Description of what clients do beside the workload, as a part of `SimConfig`."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from raclette.ledgers import traits_of
from raclette.ledgers.traits import ELECTIONS
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import SECOND

# Accounts that make payments, and those whose permissions change. The workload uses neither.
PAYERS, MEMBERS = 3, 5
# The last two are changes that no chain accepts: one with money, one in upper case.
KINDS = ("send", "create", "create-by-call", "delegate", "grant", "revoke", "paid", "garbled")
CONTRACT_KINDS = KINDS[1:4]
# Different secret elections; each is computed once in a process.
ELECTION_VARIANTS = 2
# One more, which no organiser closes. Its ballots must be final before its deadline, in seconds of the run.
TIMED_ELECTION, DEADLINE_S = 3, 10


@dataclass(frozen=True, slots=True)
class Payment:
    """A transfer with `padding` bytes of data, first offered to `node` at `at` ns.

    Its client retries until a node acknowledges it. Of those with one nonce, one must be executed.
    """

    at: int
    node: int
    payer: int
    nonce: int
    fee: int = 0
    padding: int = 0


@dataclass(frozen=True, slots=True)
class Attempt:
    """A member's transaction, whose `action` is one of `KINDS`, offered once, with the node's next nonce plus `ahead`.

    A change concerns the permissions `names`, such as "send,deploy", of the members `subjects`.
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
    by_alloc: bool = False
    attempts: tuple[Attempt, ...] = ()
    election: int = 0
    deadline_blocks: bool = True

    @property
    def end(self) -> int:
        """The virtual time of the last first submission."""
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
        for place, attempt in enumerate(self.attempts):
            if attempt.action not in KINDS:
                raise ConfigError(f"usage.attempts.{place}.action: {attempt.action!r}; accepted are {', '.join(KINDS)}")

    def simpler(self) -> Iterator["Usage"]:
        """Yield copies with less in them. Payments lose the highest nonces, so that no gap remains."""
        if self.election:
            yield replace(self, election=0)
        if self.restricted:
            yield replace(self, restricted=(), attempts=())
        if self.gas_limit:
            yield replace(self, gas_limit=0)
        if self.payments:
            yield replace(self, payments=())
        for last in sorted(dict(sorted((one.payer, one.nonce) for one in self.payments)).items()):
            yield replace(self, payments=tuple(one for one in self.payments if (one.payer, one.nonce) != last))
        for place in range(len(self.attempts)):
            yield replace(self, attempts=self.attempts[:place] + self.attempts[place + 1 :])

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
            what = " ".join(filter(None, (one.action, one.names, *map(str, one.subjects))))
            lines.append(f"{one.at / SECOND:>9.3f} s  member {one.member} at n{one.node:02d}: {what}")
        return lines


NO_USAGE = Usage()

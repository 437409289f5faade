"""Health checks of a node: evaluates the rules of `condition_rules.py` and reports problems that start or end.

Operators need one word for a node's health, which must not flap when a peer restarts or blocks come in a burst. About
once a second the *host*, the process that runs the node, measures `Facts` and calls `Conditions.look`:

1. Each `Rule` reads these facts and a `FactHistory`. It *matches* if it returns the description of a problem.
2. A rule that has matched for `begins_after` ns gets an active `Condition`, which is then said to *stand*. The
   condition ends once the rule has not matched for `ends_after` ns.
3. Rules are sorted by severity, and the name of the first active condition is the health state (`Conditions.word`).
   Without one, also on an idle chain, the state is "level" for programs and "healthy" in text.

A new health state needs a field of `Facts` with a neutral default, a rule at the position of its severity, a row in
docs/reference/health-rules.md, and an alert in examples/raclette-alerts.yml.

Words in the facts:

- A *seat* is a unit of voting weight, and a *link* a connection to a peer. The *tracker* lists peers' addresses.
- A *term* is the period of one validator set. Validators choose the next set by signed *approvals*; in a *reset*, the
  operators impose it.
- A *renewal* is a change of term that lets a node sign again after it has lost its *voting record*, its stored votes.
"""

from collections import deque
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from raclette.primitives.units import SECOND

# The state without problems: as programs get it (JSON, RPC, metrics, probes), and as text shows it.
LEVEL, HEALTHY = "level", "healthy"
JOINING = "joining"  # also the state before the first evaluation
# A node's roles where validators change by approvals, with their texts.
ROLES = {
    "validator": "validator",
    "newcomer": "newcomer: it becomes a validator once enough validators approve, if node.toml has active = true",
    "removed": "removed validator: it follows the chain without a vote",
    "follower": "follower: it has no vote until the validators add it",
}

# A gap between two evaluations counts as at most this long. After an hour's suspension of the process, a rule must not
# count as having matched for that hour.
TIME_STEP_MAX = 2 * SECOND
# How far back rules can compare counts.
LOOKBACK = 30 * SECOND
# A node that lacks at most this many blocks counts as in sync.
IN_SYNC_BLOCKS = 2


class Fork(NamedTuple):
    """The `peers` whose certified blocks differ from this node's, from block `number` on.

    `prevails` means that they have enough weight for this node, not them, to count as forked (`fork_facts.py`).
    """

    number: int
    peers: tuple[bytes, ...]
    prevails: bool


class Dispute(NamedTuple):
    """A block that this node cannot reproduce. `reason` and `detail` are of `Unjudged`; `at` is its last try (ns)."""

    height: int
    reason: str
    detail: str
    at: int


class OpenReset(NamedTuple):
    """A reset that has not led to a final block on this node yet.

    It begins the term numbered `term` above the height `block`; `is_reached` says that this node has entered that term.
    `refusal` is empty, or says why the node cannot follow it. `lacks_earlier`: the cause is a missing earlier reset.
    """

    term: int
    block: int
    is_reached: bool
    refusal: str = ""
    lacks_earlier: bool = False


class Unreached(NamedTuple):
    """The peers that the tracker lists while this node has no link.

    `listed` is their number, and `some` has the names and addresses of a few. The node listens at `port`. `actual` is
    the address from which it reaches the tracker. `announced` is its configured address if that differs, else empty.
    """

    listed: int
    some: tuple[str, ...]
    port: int
    announced: str = ""
    actual: str = ""


class LeaderChanges(NamedTuple):
    """The number of leaders `given_up` for lack of progress.

    `term` is not a term's number, but the block height at which the count began, usually the start of the term.
    """

    term: int = 0
    given_up: int = 0


@dataclass(frozen=True, slots=True)
class Facts:
    """Snapshot of a node. Times in nanoseconds; counts since the process started. Defaults show no problem.

    Values of type `bytes` are node ids. Most fields are read only by the rules.
    """

    now: int = 0
    # Why the node stopped itself (empty while it runs), and the description of database damage if that is the cause.
    failure: str = ""
    damage: str = ""
    height: int = 0  # of this node's head
    final: int = 0  # height of its last final block
    highest: int = 0  # the greatest height that peers credibly claim
    # The number of the block that the operator trusts, while no peer has shown the headers that lead to it.
    unproven: int | None = None
    # The lowest block that a peer with a longer chain has not pruned.
    offered: int = 0
    # Whether any peer has reported its height.
    heard: bool = False
    # Linked peers, and expected ones: also those being dialled, other validators, and lost peers.
    peers: int = 0
    peers_expected: int = 0
    # The reasons for which this node's attempts to connect have failed, the most frequent first.
    refusals: tuple[str, ...] = ()
    # A *twin* is another process with this node's key. How often one connected, and the peers that report one.
    twins: int = 0
    twin_witnesses: frozenset[bytes] = frozenset()
    # The peers that themselves run more than once with the same key.
    cloned: frozenset[bytes] = frozenset()
    # Why the tracker is unreachable (empty if unknown); None if it is reachable or there is none.
    tracker: str | None = None
    # Does a transaction wait that the next block could contain?
    waits: bool = False
    # Whether an empty block is due on the head: by the idle interval, for the ledger, or because miners never pause.
    is_block_due: bool = False
    # If that block is due because a deadline has passed: how long ago, by this machine's clock. Otherwise None.
    late_by_clock: int | None = None
    # How much longer than usual a due block may take under this protocol; None if there is no limit.
    patience: int | None = 0
    # Whether the protocol needs no certificates, so that a new head counts as progress before it is final.
    is_mined: bool = False
    # The node ids of the validators, and whether committees are drawn from them by lot.
    voters: tuple[bytes, ...] = ()
    draws: bool = False
    has_vote: bool = False  # this node can vote now: it is a validator, is active, and signs
    wants_vote: bool = False  # its configuration expects it to vote, so the lack of `has_vote` is a problem
    votes_cast: int = 0
    has_seat: bool = False  # it is among `voters`, even if it is inactive or does not sign
    seats: Mapping[bytes, int] = field(default_factory=dict)  # by validator
    linked: frozenset[bytes] = frozenset()  # the `voters` to which it has a link
    # The setting `active` of node.toml. If it is false, the node only follows the chain.
    is_active: bool = True
    signs: bool = True  # False if the node withholds all votes, as after the loss of its voting record
    silent: tuple[bytes, ...] = ()  # the linked validators that report the same of themselves
    abstainers: tuple[bytes, ...] = ()  # further linked validators, whose votes have long been missing
    # The current term's number, and this node's key in `ROLES`; None and "" under protocols without terms.
    term: int | None = None
    role: str = ""
    # Why this release of the software cannot follow the term, and what to install; empty if it can.
    stopped: str = ""
    # The peers that appear to be in a later term.
    peers_ahead: frozenset[bytes] = frozenset()
    # Why the node warns its clients that it may be behind (`Horizon.doubt`); empty if it does not.
    doubt: str = ""
    # If the node would sign but has lost its voting record, `code` is what validators must name in its renewal.
    # `can_renew` says whether the other validators that sign are a quorum, which a renewal needs.
    code: str = ""
    can_renew: bool = False
    # Whether a renewal has given this node's seat to a node with another database.
    is_replaced: bool = False
    # Whether this node has abandoned a leader that the others still follow. It votes again when they change theirs.
    stands_aside: bool = False
    # Whether too few blocks are mined to determine the committee. Only where mining elects it.
    mines_slowly: bool = False
    # Whether the mined chain contradicts a final block of this node. Only where mining elects the committee.
    is_forked: bool = False
    dispute: Dispute | None = field(default=None, kw_only=True)  # only while it is open
    # The peers whose certificates contradict this node's final blocks.
    fork: Fork | None = None
    # Node id -> its label in messages: its name and, if it is unreachable or does not sign, the reason.
    names: Mapping[bytes, str] = field(default_factory=dict)
    # For a validator: whether it can reach a quorum.
    unlinked: tuple[bytes, ...] = ()  # the validators to which it has no link
    # If blocks are mined, `unlinked` has only the voters whose link has ended. These are those that never had one.
    unmet: tuple[bytes, ...] = field(default=(), kw_only=True)
    reach: int = 0  # the voting weight that it can reach, with its own if it signs
    quorum: int = 0  # the weight that a decision needs
    # How many leaders the protocol has given up, and since which height.
    turn: LeaderChanges = field(default_factory=LeaderChanges)
    # The id of the node that used the data folder before, and the highest final block that the folder has held.
    former_id: bytes = b""
    height_before: int = 0
    # Free and all bytes of the disk with the data folder.
    disk_free: int | None = None
    disk_size: int = 0
    # How far this machine's clock is ahead of (or, negative, behind) what its peers' clocks say.
    clock_offset: int | None = None
    # How far the head's time is ahead of this machine's clock; 0 for block 0.
    head_lead: int = 0
    # Total time for which the event loop was stalled.
    stood_still: int = 0
    busy_links: tuple[bytes, ...] = ()  # the peers whose link is busy with a transfer
    queued_bytes: int = 0  # in all send queues
    cut_links: int = 0  # links closed so far because the peer did not read
    # This node's reset, until its term has a final block.
    reset: OpenReset | None = None
    # The peers that the tracker lists, while this node has no link with any.
    unreached: Unreached | None = None
    # For how long the database's running fsync has not returned, and the database's folder.
    sync_age: int = 0
    data_folder: str = ""
    # Whether voters need a stake, and none has one at the head, or in the state that decides the next block's voters.
    lacks_stake: bool = False
    # By validator: the percent of a core that its frames have lately taken without explanation (`live.peer_load`), and
    # the fault for which it is rationed, unless another validator can have provoked that.
    flood_percent: Mapping[bytes, int] = field(default_factory=dict, kw_only=True)
    wrongdoers: Mapping[bytes, str] = field(default_factory=dict, kw_only=True)
    # By validator: how long (ns) it has lately withheld blocks that another peer then sent at once.
    delays: Mapping[bytes, int] = field(default_factory=dict, kw_only=True)
    # Whether the node has got any approval for the next term or a withdrawal of one, even if it no longer counts.
    has_seen_proposal: bool = False


class FactHistory(NamedTuple):
    """History that a rule may compare the present facts with."""

    # The facts of LOOKBACK ago. While the history is shorter, they are the oldest ones, and `is_long` is False.
    then: Facts
    is_long: bool
    first: Facts  # of the first evaluation
    was_level: bool  # the node has been in sync with its peers at some time; it need not have had the state `LEVEL`
    # These two reveal a validator that does not vote while the chain grows. `voted` are the facts when it last voted or
    # had an excuse (it was behind, or a term began). `unvoted` counts the later evaluations that saw new final blocks.
    voted: Facts
    unvoted: int
    # Whether this rule's condition is active. A rule can thus use one threshold to begin and another to end.
    stands: bool
    # For how long (ns) a block has been due, or a transaction has waited, without progress.
    overdue: int = 0


@dataclass(frozen=True, slots=True)
class Rule:
    """A health rule: `tell` returns a description of the problem, or None.

    - `name` is the health state that it causes.
    - `helps` is the advice to the operator, unless `advise` returns a more specific one.
    - `is_ready` says that load balancers may keep sending clients despite this problem.
    - `at_first` waives the delay `begins_after` until the node has been in sync for the first time.
    """

    name: str
    tell: Callable[[Facts, FactHistory], str | None]
    helps: str
    is_ready: bool = True
    begins_after: int = 0
    ends_after: int = 0
    at_first: bool = False
    advise: Callable[[Facts], str | None] | None = None

    def helps_with(self, facts: Facts) -> str:
        """Return the advice for these facts."""
        return (self.advise(facts) if self.advise is not None else None) or self.helps


class Condition(NamedTuple):
    """A problem that is active since `since` (ns, the host's clock). `detail` is its rule's latest description."""

    name: str
    since: int
    detail: str
    helps: str
    is_ready: bool

    def to_json(self) -> dict[str, Any]:
        """Return the JSON form, with `since` in seconds."""
        fields = {"name": self.name, "since": self.since // SECOND, "detail": self.detail, "helps": self.helps}
        return fields | {"ready": self.is_ready}


class Change(NamedTuple):
    """A condition began, or (`ended`) is over."""

    condition: Condition
    ended: bool


class _RuleState:
    """A rule's active `condition`, if any.

    `disagreed_ns` is the time (ns) for which the rule has matched without an active condition, or has not matched with
    one. It is None while the two agree.
    """

    __slots__ = ("condition", "disagreed_ns")

    def __init__(self) -> None:
        self.condition: Condition | None = None
        self.disagreed_ns: int | None = None


class Conditions:
    """The health state of one node. Time comes from the facts."""

    def __init__(self, rules: Iterable[Rule]) -> None:
        self._rules = tuple((rule, _RuleState()) for rule in rules)
        self._facts: deque[tuple[int, Facts]] = deque()  # (`_time`, facts) of the last LOOKBACK, oldest first
        # The time (ns) since the first evaluation, with each step capped at TIME_STEP_MAX.
        self._time = 0
        # These become the fields of `FactHistory` with the same names.
        self._first: Facts | None = None
        self._was_level = False
        self._voted = Facts()
        self._unvoted = 0
        self._overdue = 0

    @property
    def names(self) -> tuple[str, ...]:
        """All health states except `level`, most severe first."""
        return tuple(rule.name for rule, _ in self._rules)

    @property
    def standing(self) -> tuple[Condition, ...]:
        """The active conditions, most severe first."""
        return tuple(state.condition for _, state in self._rules if state.condition is not None)

    @property
    def word(self) -> str:
        """The most severe active condition, or `level`; `joining` before the first evaluation."""
        if self._first is None:
            return JOINING
        return next((condition.name for condition in self.standing), LEVEL)

    @property
    def is_ready(self) -> bool:
        """Whether clients can rely on this node's view of the chain."""
        return self._first is not None and all(condition.is_ready for condition in self.standing)

    def look(self, facts: Facts) -> tuple[Change, ...]:
        """Evaluate all rules; return the conditions that started or ended."""
        elapsed = self._extend_history(facts)
        # Each entry of `_facts` is (time, facts), so `then` are the oldest facts kept.
        then, first, is_long = self._facts[0][1], self._first or facts, self._time >= LOOKBACK
        changes: list[Change] = []
        for rule, state in self._rules:
            stands = state.condition is not None
            past = FactHistory(then, is_long, first, self._was_level, self._voted, self._unvoted, stands, self._overdue)
            detail = rule.tell(facts, past)
            begins_after = 0 if rule.at_first and not self._was_level else rule.begins_after
            delay = begins_after if state.condition is None else rule.ends_after
            change = _update(rule, state, facts, elapsed, detail, delay)
            if change is not None:
                changes.append(change)
        if facts.heard and facts.highest - facts.height <= IN_SYNC_BLOCKS:
            self._was_level = True  # here "level" means in sync with the peers, not free of problems
        return tuple(changes)

    def _extend_history(self, facts: Facts) -> int:
        """Store the facts; return the time (ns) that this evaluation accounts for."""
        before = self._facts[-1][1] if self._facts else facts
        elapsed = min(TIME_STEP_MAX, max(0, facts.now - before.now))
        # `_unvoted` counts evaluations, not blocks, since many blocks may arrive by download without needing our vote.
        is_behind = facts.highest - facts.height > IN_SYNC_BLOCKS
        is_first_of_term = not self._facts or facts.term != before.term
        if is_first_of_term or is_behind or facts.votes_cast != self._voted.votes_cast:
            self._voted, self._unvoted = facts, 0
        elif facts.final > before.final:
            self._unvoted += 1
        has_advanced = facts.height != before.height if facts.is_mined else facts.final != before.final
        self._overdue = self._overdue + elapsed if _is_block_expected(facts) and not has_advanced else 0
        self._time += elapsed
        self._first = self._first or facts
        self._facts.append((self._time, facts))
        # Drop the oldest entry only while the next one is also at least LOOKBACK old.
        while len(self._facts) > 1 and self._facts[1][0] <= self._time - LOOKBACK:
            self._facts.popleft()
        return elapsed


def _is_block_expected(facts: Facts) -> bool:
    """Return whether a transaction waits or an empty block is due."""
    # Judge a deadline by the peers' clocks, if known: 3 s late on a clock that is 5 s ahead of theirs is still early.
    is_early = facts.late_by_clock is not None and facts.late_by_clock < (facts.clock_offset or 0)
    return facts.waits or (facts.is_block_due and not is_early)


def _update(rule: Rule, state: _RuleState, facts: Facts, elapsed: int, detail: str | None, delay: int) -> Change | None:
    """Start or end the rule's condition once the rule's result, `detail`, has disagreed with it for `delay` ns."""
    active = state.condition
    if (detail is None) == (active is None):  # they agree: both show a problem, or neither does
        state.disagreed_ns = None
        if active is not None and detail is not None:
            state.condition = active._replace(detail=detail, helps=rule.helps_with(facts))
        return None
    state.disagreed_ns = 0 if state.disagreed_ns is None else state.disagreed_ns + elapsed
    if state.disagreed_ns < delay:
        return None
    state.disagreed_ns = None
    state.condition = (
        Condition(rule.name, facts.now, detail, rule.helps_with(facts), rule.is_ready) if detail is not None else None
    )
    return Change(state.condition or active, ended=detail is None)  # type: ignore[arg-type]  # one of them is there

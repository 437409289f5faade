"""Turnout of the validators: finds those that are linked, but whose votes have long been missing (REP-20).

What a validator says of itself proves nothing, and neither do certificates, which omit the slowest honest votes. So the
node samples the signed votes that it receives, however late. A *poll* lasts at least a second, and until a quorum has
voted for new blocks. Thus no poll ends on an idle or halted chain, or while votes go to another leader.
"""

from collections import Counter, defaultdict

from raclette.chain.chain import Chain
from raclette.engine.message import Message, is_deciding_vote, place_of, unwrapped
from raclette.node.consensus.engine_port import EnginePort
from raclette.node.peers.links import Links
from raclette.primitives.units import SECOND
from raclette.protocols.terms import TermsEngine

# A validator may miss polls for so many seconds in which blocks become final. A long poll counts as a third of that,
# since a single vote may be lost.
MISSED_SECONDS = 30
_POLL_NS = 1 * SECOND
# Votes that are sampled of each author in that time. An honest one may be for a block that was given up.
_SAMPLES_MAX = 8


class Turnout:
    """Counter of the time for which each validator has missed polls. It works only under protocols with terms."""

    def __init__(self, me: bytes, port: EnginePort, chain: Chain, links: Links) -> None:
        self._me, self._port, self._chain, self._links = me, port, chain, links
        # The blocks of each author's first votes since `_sampled_since`.
        self._samples: defaultdict[bytes, list[bytes]] = defaultdict(list)
        self._sampled_since = 0
        self._voters: set[bytes] = set()  # those whose votes have counted in this poll
        # The final height when each validator's vote last counted. Only a later block counts next, so no replay does.
        self._counted_at: dict[bytes, int] = {}
        self._missed: Counter[bytes] = Counter()  # seconds
        # The view in which each validator began to miss polls, if that is at most f views ago. A Byzantine primary can
        # keep an honest replica from voting.
        self._excused_since: dict[bytes, int] = {}
        self._busy_seconds = self._final = 0  # this poll's seconds with a new final block, and the last such block

    def hear(self, now: int, author: bytes, message: Message) -> None:
        """Sample a message that its `author` has sent directly. Replays by others could crowd out its new votes."""
        if not isinstance(engine := self._port.engine, TermsEngine):
            return
        if now - self._sampled_since >= _POLL_NS:
            self._sampled_since = now
            self._count_samples(engine)
        vote, _ = unwrapped(message)
        if len(self._samples[author]) < _SAMPLES_MAX and is_deciding_vote(vote) and (block := place_of(vote).block):
            self._samples[author].append(block)

    def abstainers(self) -> tuple[bytes, ...]:
        """Return the linked validators that have missed `MISSED_SECONDS` and not voted since, in order of their ids."""
        missing = (one for one, seconds in self._missed.items() if seconds >= MISSED_SECONDS and self._is_expected(one))
        missing = (one for one in missing if one not in self._excused_since)
        return tuple(sorted(one for one in missing if one not in self._voters and not self._has_new_vote(one)))

    def _is_expected(self, validator: bytes) -> bool:
        return validator in self._links and not self._links.is_silent(validator)

    def _has_new_vote(self, author: bytes) -> bool:
        headers = map(self._chain.header, self._samples.get(author, ()))
        return any(header is not None and header.number > self._counted_at.get(author, -1) for header in headers)

    def _count_samples(self, engine: TermsEngine) -> None:
        """Count the sampled votes, whose blocks have had time to arrive, and end the poll if a quorum has voted."""
        term = engine.terms.current
        seats = term.record.seats
        voters = set(filter(self._has_new_vote, seats))
        self._samples.clear()
        self._busy_seconds += self._chain.finalized.number > self._final
        self._final = self._chain.finalized.number
        self._counted_at |= dict.fromkeys(voters, self._final)
        self._voters |= voters
        absent = [one for one in seats if one != self._me and one not in self._voters]
        if self._voters and term.committee.seats - sum(seats[one] for one in absent) >= term.committee.quorum:
            seconds, self._busy_seconds = min(self._busy_seconds, MISSED_SECONDS // 3), 0
            if isinstance(view := engine.status().get("view"), int):
                began = {one: view for one in absent if not self._missed[one]} | self._excused_since
                faults = term.committee.faults
                self._excused_since = {
                    one: min(at, view) for one, at in began.items() if one in absent and view - at <= faults
                }
            self._missed = Counter({one: self._missed[one] + seconds * self._is_expected(one) for one in absent})
            self._voters.clear()

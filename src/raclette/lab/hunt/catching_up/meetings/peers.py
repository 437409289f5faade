"""Scripted peers of a meeting: they serve with the node's code, and then falsify the answer.

A *meeting* tests the sync state machine alone. Its `Peer` entries (`schedule.py`) are the plans that these peers
follow. An answer consists of *rows*, (header, certificate) or (hash, body), and a *way* is the name of a corruption.
"""

from collections import Counter

from raclette.lab.hunt.catching_up.faulty_responses import OLDER, ROW_CORRUPTIONS, Rows
from raclette.lab.hunt.catching_up.meetings.blocks import BORDERS, StoredBlocks, blocks_of, certificate_of, kind_of
from raclette.lab.hunt.catching_up.meetings.schedule import BODILESS, FORGED, TRUE, WORK, Branch, Meeting, Peer
from raclette.lab.hunt.catching_up.meetings.serving import served_bodies, served_headers
from raclette.node.sync import Bodies, GetBodies, GetHeaders, Headers
from raclette.primitives.randomness import Random

type Answer = Headers | Bodies


class ScriptedPeer:
    """A peer's chain and answers. `session` counts its connections."""

    def __init__(self, meeting: Meeting, plan: Peer, random: Random) -> None:
        self.plan = plan
        self.session = 0
        self._meeting, self._random = meeting, random
        self._answer_counts: Counter[str] = Counter()  # the number of answers so far, for "headers" and "bodies"
        self._last_intact: dict[str, Rows] = {}  # the last intact answer of each kind, which the way OLDER repeats
        self.switch(plan.branch)

    def switch(self, branch: Branch) -> None:
        """Make this branch the canonical one, and prepare the bodies and certificates that the peer serves."""
        self.chain = chain = StoredBlocks(blocks_of(branch), blocks_of(self._meeting.side))
        unpruned = (block for block in chain.blocks.values() if block.number >= self.plan.first and block.transactions)
        # A test block has at most one transaction, which stands for its encoded body.
        self._bodies = {block.hash: block.transactions[0] for block in unpruned if kind_of(block.header) != BODILESS}
        # Mined chains (WORK) have no certificates. `BORDERS` are the heights at which the validators change.
        for header in chain.branch[1:] if self._meeting.rule != WORK else ():
            sends_certificate = header.number % self.plan.every == 0 or header.number in BORDERS or header is chain.head
            if kind_of(header) == FORGED:
                chain.certificates[header.hash] = b"forged"
            elif kind_of(header) == TRUE and sends_certificate:
                chain.certificates[header.hash] = certificate_of(header)

    def status(self) -> tuple[bytes, int, int, int, int]:
        """Return the claimed head hash, height, weight, final height and lowest unpruned height.

        The plan's `boast` inflates heights and weight. If it is odd, the hash is false too.
        """
        head, boast = self.chain.head, self.plan.boast
        final = 0 if self._meeting.rule == WORK else head.number + boast
        head_hash = head.hash[::-1] if boast % 2 else head.hash
        return head_hash, head.number + boast, self.chain.weight() + boast, final, self.plan.first

    def answer(self, request: GetHeaders | GetBodies) -> tuple[Answer, str]:
        """Return the response and the name of its corruption, or "". The caller delays, drops or duplicates it."""
        if isinstance(request, GetHeaders):
            rows, way = self._falsified("headers", list(served_headers(self.chain, request, self.plan.first).items))
            return Headers(request.request, tuple(rows)), way
        rows, way = self._falsified(
            "bodies", [(block_hash, *body) for block_hash, body in served_bodies(self._bodies, request).items]
        )
        return Bodies(request.request, tuple((block_hash, (body,)) for block_hash, body in rows)), way

    def _falsified(self, kind: str, rows: Rows) -> tuple[Rows, str]:
        """Apply the first planned fault that is due at this answer; return the rows and the fault's way, or ""."""
        position, older = self._answer_counts[kind], self._last_intact.get(kind, rows)
        self._answer_counts[kind] += 1
        for fault in self.plan.wrongs:
            if fault.answer == kind and (position >= fault.place if fault.lasting else position == fault.place):
                if fault.way in ROW_CORRUPTIONS and rows:
                    return ROW_CORRUPTIONS[fault.way](rows, self._random), fault.way
                return older if fault.way == OLDER else rows, fault.way
        self._last_intact[kind] = rows
        return rows, ""

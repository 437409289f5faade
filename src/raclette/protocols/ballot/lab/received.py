"""Record of the votes that each honest `ballot` replica has received or cast, for the checks that depend on them."""

from collections.abc import Mapping, Sequence, Set

from raclette.engine.effects import Effect, Publish
from raclette.engine.events import Event, Gathered, Received
from raclette.protocols.ballot.messages import Ballots, Vote
from raclette.sim.harness.world import Checker, Replica

# The voters of each hash in one round.
type RoundVotes = Mapping[bytes, Set[bytes]]
# Checks may rely on the votes of this many heights below the head. Votes are evicted at twice this depth.
RECORDED_HEIGHTS = 128


def votes_in(event: Event) -> Sequence[Vote]:
    """Return the votes that an event delivers, without those in certificates.

    `Ballots` is a message of retransmitted votes, and `Gathered` an event that delivers several votes at once.
    """
    if isinstance(event, Received):
        message = event.message
        return message.votes if isinstance(message, Ballots) else (message,) if isinstance(message, Vote) else ()
    return [vote for vote in event.votes if isinstance(vote, Vote)] if isinstance(event, Gathered) else ()


def own_votes(replica: Replica, effects: tuple[Effect, ...]) -> list[Vote]:
    """Return the replica's own votes that these effects publish."""
    published = [effect.message for effect in effects if type(effect) is Publish]
    return [vote for vote in published if isinstance(vote, Vote) and vote.voter == replica.node_id]


class ReceivedVotes(Checker):
    """Recorder of votes, which checks nothing itself. The record outlives a replica's restart.

    List it before the checkers that read it, so that they see the votes of the current event.
    """

    def __init__(self) -> None:
        # replica's index in the simulation (`place`) -> height -> round -> block hash -> voters
        self._votes: dict[int, dict[int, dict[int, dict[bytes, set[bytes]]]]] = {}

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        heights = self._votes.setdefault(replica.place, {})
        for vote in (*votes_in(event), *own_votes(replica, effects)):
            if vote.height not in heights:
                heights.pop(replica.chain.head.number - 2 * RECORDED_HEIGHTS, None)
            votes = heights.setdefault(vote.height, {}).setdefault(vote.round, {})
            votes.setdefault(vote.block_hash, set()).add(vote.voter)

    def at_height(self, replica: Replica, height: int) -> Mapping[int, RoundVotes]:
        """Return the votes of a height by round."""
        return self._votes.get(replica.place, {}).get(height, {})

    def in_round(self, replica: Replica, height: int, round_number: int) -> RoundVotes:
        """Return the votes of one round."""
        return self.at_height(replica, height).get(round_number, {})

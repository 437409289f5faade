"""Simulation checks of `ballot` engines: agreement, certificates, fork choice, honest voting and rounds.

Weights and quorums follow spec/ballot.md (BAL-1 to BAL-3, BAL-22 to BAL-25, BAL-45 to BAL-50) and do not use the engine
under test.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Set
from fractions import Fraction
from functools import lru_cache

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.validator_registry import Member
from raclette.engine.effects import Certify, Effect
from raclette.engine.events import Event
from raclette.engine.message import Message
from raclette.primitives.errors import InvalidCertificate
from raclette.protocols.ballot.certificate import decode_certificate
from raclette.protocols.ballot.messages import Vote
from raclette.sim.harness import invariants
from raclette.sim.harness.quorum_rules import require_weight, signers_of
from raclette.sim.harness.seats import weigh
from raclette.sim.harness.world import Checker, EngineWorld, Replica, Violation


def weights_of_roll(roll: Iterable[Member]) -> dict[bytes, Fraction]:
    """Return each voter's weight by wealth band."""
    rich_first = sorted(((m.stake, m.account, m.node_id) for m in roll if m.stake > 0), reverse=True)
    top, upper = (len(rich_first) * permille // 1000 for permille in (46, 318))
    return {
        node_id: Fraction("14.8") if place < top else Fraction("2.5") if place < upper else Fraction(1)
        for place, (_, _, node_id) in enumerate(rich_first)
    }


def shares_of_roll(roll: Iterable[Member]) -> dict[bytes, Fraction]:
    """Return each voter's trillionths of the registered stake, rounded down (BAL-45)."""
    stakes = {member.node_id: member.stake for member in roll if member.stake > 0}
    whole = sum(stakes.values())
    return {node_id: Fraction(10**12 * stake // whole) for node_id, stake in stakes.items()}


def weighs_by_stake(world: EngineWorld) -> bool:
    """Return whether the chain has voting version 2."""
    return bool(world.parameters.get("voting_version", 1) == 2)


def confirms(world: EngineWorld) -> bool:
    """Return whether only the votes of odd rounds elect (BAL-47)."""
    return weighs_by_stake(world) and 2 * quorum_of(world) >= 1


@lru_cache(maxsize=16)
def _whole_weights(roll: tuple[Member, ...], by_stake: bool) -> Mapping[bytes, int]:
    weights, scale = (shares_of_roll(roll), 1) if by_stake else (weights_of_roll(roll), 10)
    return {node_id: int(weight * scale) for node_id, weight in weights.items()}


def weights_above(replica: Replica, parent: bytes) -> Mapping[bytes, int] | None:
    """Return the voters of a block's children with their shares, or tenths of weight; None if its state is pruned."""
    roll = invariants.members_after(replica.chain, parent)
    return None if roll is None else _whole_weights(roll, weighs_by_stake(replica.world))


def liar_weight(world: EngineWorld) -> Fraction:
    """Return the Byzantine share of the weight in an engine world, whose roll never changes."""
    weights = _whole_weights(world[0].chain.roll, weighs_by_stake(world))
    return Fraction(weigh(weights, (world.ids[number] for number in world.liars)), sum(weights.values()))


# Parsing a fraction takes as long as checking a vote.
_fraction = lru_cache(maxsize=16)(Fraction)


def quorum_of(world: EngineWorld) -> Fraction:
    """Return the chain's quorum."""
    return _fraction(world.parameters["quorum"])


def faults_of(world: EngineWorld) -> Fraction:
    """Return the share of the weight that may be Byzantine; by default (2 quorum - 1) / 3."""
    given = world.parameters.get("faults")
    return _fraction(given) if given else max(Fraction(0), (2 * quorum_of(world) - 1) / 3)


class Agreement(invariants.Agreement):
    """Agreement, checked only while the Byzantine weight is at most `faults`."""

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        if liar_weight(replica.world) <= faults_of(replica.world):
            super().finalized(replica, block, certificate)
        else:
            replica.world.excuse("agreement: a liar weighs more than the value of faults")


class Certificates(invariants.Certificates):
    """Invariant: a stored certificate elects its block, with enough distinct voters and the right weight.

    The voters of a final block outweigh both the quorum and two thirds (BAL-24, BAL-30).
    """

    def __init__(self) -> None:
        super().__init__()
        self._elected: set[tuple[bytes, bytes]] = set()

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        for effect in effects:
            if isinstance(effect, Certify) and (effect.block_hash, effect.certificate) not in self._elected:
                header = replica.chain.header(effect.block_hash)
                if header is None:
                    raise Violation("certificates", f"{replica.name} certifies a block that it lacks", replica.number)
                self._count(replica, header, effect.certificate, None)
                self._elected.add((effect.block_hash, effect.certificate))

    def weigh(self, replica: Replica, header: Header, certificate: bytes, signers: Set[bytes]) -> bool:
        return self._count(replica, header, certificate, signers)

    def _count(self, replica: Replica, header: Header, data: bytes, signers: Set[bytes] | None) -> bool:
        """Recount a certificate's votes; return False if their weights are pruned.

        `signers` are the verified voters of a final block, and None for a block that is only elected.
        """
        is_final = signers is not None
        world, what = replica.world, f"{'final ' * is_final}block {header.number}"
        try:
            certificate = decode_certificate(replica.chain.chain_id, header.number, data)
        except InvalidCertificate as fault:
            raise Violation("certificates", f"{what}: {fault}", replica.number) from fault
        if confirms(world) and certificate.round % 2 == 0:
            raise Violation("certificates", f"{what} is elected in a round that only chooses", replica.number)
        if signers is None:
            signers = signers_of(replica, [vote.claim for vote in certificate.votes], what)
        if sorted(vote.voter for vote in certificate.votes) != sorted(signers):
            detail = f"{what} has {len(certificate.votes)} votes and {len(signers)} distinct verified signers"
            raise Violation("certificates", detail, replica.number)
        weights, quorum, by_stake = weights_above(replica, header.parent_hash), quorum_of(world), weighs_by_stake(world)
        if weights is None:
            return False
        support: Counter[bytes] = Counter()
        for vote in certificate.votes:
            if vote.voter not in weights:
                raise Violation("certificates", f"{what} has a signer without weight", replica.number)
            support[vote.block_hash] += weights[vote.voter]
        own, total = support[header.hash], sum(weights.values())
        if is_final or 2 * quorum >= 1:
            needed = int((max(quorum, Fraction(2, 3)) if is_final else quorum) * total) + 1
            require_weight(replica, what, own, total, needed, "shares of the stake" if by_stake else "tenths of weight")
        turnout, most = (support.total(), total) if by_stake else (len(certificate.votes), len(weights))
        if turnout <= quorum * most or own < max(support.values()) or certificate.weight != own:
            said = f"{len(certificate.votes)} votes, {own} of {total} for it, says {certificate.weight}"
            raise Violation("certificates", f"{what} is elected by {said}", replica.number)
        return True


class ForkChoice(Checker):
    """Invariant: the head is on the known branch whose certificates weigh most."""

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        head = invariants.adopted(effects)
        if not head or not replica.honest:
            return
        pending = [entry for entry in replica.engine.tree._entries.values() if entry.parent is None]
        totals = {entry.hash: 0 for entry in pending}
        for entry in pending:
            for child in entry.children:
                if child.weight:
                    totals[child.hash] = totals[entry.hash] + child.weight
                    pending.append(child)
        here, best = totals[head], max(totals.values())
        if here < best:
            raise Violation("fork-choice", f"{replica.name} follows weight {here}, knows {best}", replica.number)


class Honesty(Checker):
    """An honest voter never signs two votes for one place, crash or not."""

    def __init__(self) -> None:
        self.said_hash: dict[tuple[int, int, int], bytes] = {}

    def said(self, replica: Replica, message: Message) -> None:
        if not isinstance(message, Vote) or message.voter != replica.node_id:
            return
        first = self.said_hash.setdefault((replica.number, message.height, message.round), message.block_hash)
        if first != message.block_hash:
            detail = f"{replica.name} voted twice at height {message.height}, round {message.round}"
            raise Violation("equivocation", detail, replica.number)


class Rounds(Checker):
    """Invariant: a vote in a later round is justified by the votes held (BAL-33 to BAL-35, BAL-48 to BAL-50).

    Votes that are repeated after a restart are not checked again.
    """

    def __init__(self) -> None:
        self.judged: set[tuple[int, int, int]] = set()

    def said(self, replica: Replica, message: Message) -> None:
        if not isinstance(message, Vote) or message.voter != replica.node_id or not message.round:
            return
        place = (replica.number, message.height, message.round)
        if place in self.judged:
            return
        self.judged.add(place)
        held = replica.engine.polls.held(message.height, message.round - 1)
        # A blank vote names the candidates' parent.
        named = replica.chain.header(message.block_hash) or replica.chain.head
        weights = weights_above(replica, named.parent_hash if named.number == message.height else named.hash)
        if weights is None:
            return
        total, quorum, faults = Fraction(sum(weights.values())), quorum_of(replica.world), faults_of(replica.world)
        missing = total - weigh(weights, held)
        support: Counter[bytes] = Counter()
        for voter, vote in held.items():
            support[vote.block_hash] += weights.get(voter, 0)
        if confirms(replica.world):
            self._check_phase(replica, message, support, (total, quorum * total, faults * total))
            return
        possible = [one for one, weight in support.items() if weight + missing + faults * total > quorum * total]
        if len(possible) > 1 or (possible and possible != [message.block_hash]):
            detail = f"{replica.name} votes in round {message.round} at height {message.height} for "
            detail += f"{message.block_hash.hex()[:8]}; elected before may be {[one.hex()[:8] for one in possible]}"
            raise Violation("rounds", detail, replica.number)

    def _check_phase(
        self,
        replica: Replica,
        vote: Vote,
        support: Counter[bytes],
        bounds: tuple[Fraction, Fraction, Fraction],
    ) -> None:
        """Check a two-phase vote against the last round's `support`; `bounds` is (total, quorum, faults)."""
        total, quorum, faults = bounds
        named = replica.chain.header(vote.block_hash)
        own = support[vote.block_hash]
        fault = ""
        if vote.round % 2:
            agreed = [one for one, weight in support.items() if 2 * weight > total + faults]
            is_blank = named is not None and named.number + 1 == vote.height
            if agreed != ([] if is_blank else [vote.block_hash]):
                fault = f"{float(own / total):.2f} chose it before, and {len(agreed)} candidates are agreed on"
            elif is_blank and support.total() <= quorum:
                fault = "too few have chosen"
        else:
            candidates = {
                one: weight
                for one, weight in support.items()
                if weight > faults
                and (header := replica.chain.header(one)) is not None
                and header.number == vote.height
            }
            if candidates and own < max(candidates.values()):
                fault = f"{float(max(candidates.values()) / total):.2f} confirmed another one"
            elif support.total() <= quorum:
                fault = "too few have voted in the round before"
        if fault:
            where = f"round {vote.round} at height {vote.height}"
            raise Violation(
                "rounds", f"{replica.name} votes in {where} against the votes held: {fault}", replica.number
            )


ON_NODES = invariants.OnNodes(certificates=Certificates)

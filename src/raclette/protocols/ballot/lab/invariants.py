"""Invariants of `ballot` engines, recomputed from the registry and the votes.

Weights and quorums follow spec/ballot.md (BAL-1 to BAL-3, BAL-22 to BAL-25, BAL-45 to BAL-50) and do not use the engine
under test.
"""

from collections.abc import Iterable, Mapping
from fractions import Fraction

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.validator_registry import Member
from raclette.engine.effects import Accuse, Adopt, Certify, Effect
from raclette.engine.events import Event
from raclette.engine.lightchain import LightChain
from raclette.engine.message import Message
from raclette.primitives.errors import DecodeError, InvalidCertificate
from raclette.protocols.ballot.certificate import decode_certificate
from raclette.protocols.ballot.evidence import check_evidence
from raclette.protocols.ballot.messages import Vote
from raclette.sim.harness import invariants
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


def true_weights(world: EngineWorld) -> dict[bytes, Fraction]:
    """Return the weight of each voter on the light chain's roll, which never changes."""
    chain: LightChain = world[0].chain
    return shares_of_roll(chain.roll) if weighs_by_stake(world) else weights_of_roll(chain.roll)


def liar_weight(world: EngineWorld) -> Fraction:
    """Return the Byzantine share of the weight."""
    weights = true_weights(world)
    lying = sum((weights.get(world.ids[number], Fraction(0)) for number in world.liars), Fraction(0))
    return lying / sum(weights.values(), Fraction(0))


def quorum_of(world: EngineWorld) -> Fraction:
    """Return the chain's quorum."""
    return Fraction(world.parameters["quorum"])


class Agreement(invariants.Agreement):
    """Agreement, checked only while the Byzantine weight is at most `faults`."""

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        if liar_weight(replica.world) <= Fraction(replica.world.parameters["faults"]):
            super().finalized(replica, block, certificate)
        else:
            replica.world.excuse("agreement: a liar weighs more than the value of faults")


class Certificates(Checker):
    """Invariant: a stored certificate elects its block, with enough distinct voters and the right weight."""

    def __init__(self) -> None:
        self._right: set[tuple[bytes, bytes]] = set()

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        for effect in effects:
            if isinstance(effect, Certify) and (effect.block_hash, effect.certificate) not in self._right:
                header = replica.chain.header(effect.block_hash)
                if header is None:
                    raise Violation("certificates", f"{replica.name} certifies a block that it lacks", replica.number)
                self._check(replica, header, effect.certificate)
                self._right.add((effect.block_hash, effect.certificate))

    def _check(self, replica: Replica, header: Header, data: bytes) -> None:
        try:
            certificate = decode_certificate(replica.chain.chain_id, header.number, data)
        except InvalidCertificate as fault:
            raise Violation("certificates", f"block {header.number}: {fault}", replica.number) from fault
        weights, quorum = true_weights(replica.world), quorum_of(replica.world)
        total = sum(weights.values(), Fraction(0))
        support: dict[bytes, Fraction] = {}
        if confirms(replica.world) and certificate.round % 2 == 0:
            raise Violation("certificates", f"block {header.number}: elected in a round that chooses", replica.number)
        for vote in certificate.votes:
            if vote.voter not in weights:
                raise Violation("certificates", f"block {header.number}: a signer without weight", replica.number)
            if not replica.world.signatures.holds(vote.claim):
                raise Violation("certificates", f"block {header.number}: a false signature", replica.number)
            support[vote.block_hash] = support.get(vote.block_hash, Fraction(0)) + weights[vote.voter]
        own = support.get(header.hash, Fraction(0))
        by_stake = weighs_by_stake(replica.world)
        few = (
            sum(support.values(), Fraction(0)) <= quorum * total
            if by_stake
            else len(certificate.votes) <= quorum * len(weights)
        )
        light = 2 * quorum >= 1 and own <= quorum * total
        if few or light or own < max(support.values()) or certificate.weight != own * (1 if by_stake else 10):
            said = f"{len(certificate.votes)} votes, {float(own)} of {float(total)} for it, says {certificate.weight}"
            raise Violation("certificates", f"block {header.number} is elected by {said}", replica.number)


class ForkChoice(Checker):
    """Invariant: the head is on the known branch whose certificates weigh most."""

    def __init__(self) -> None:
        self.forks: set[bytes] = set()

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest or not any(isinstance(effect, Adopt) for effect in effects):
            return
        tree = replica.engine.tree
        totals = {root: 0 for root, entry in tree._entries.items() if entry.parent is None}
        pending = [entry for entry in tree._entries.values() if entry.parent is None]
        for entry in pending:
            for child in entry.children:
                if child.weight:
                    totals[child.hash] = totals[entry.hash] + child.weight
                    pending.append(child)
        best = max(totals.values())
        self.forks.update(known for known in totals if replica.chain.header(known) is None)
        if totals[replica.chain.head.hash] < best:
            here = totals[replica.chain.head.hash]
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


class Evidence(Checker):
    """Invariant: evidence is valid and convicts only Byzantine voters."""

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if not replica.honest:
            return
        for effect in effects:
            if isinstance(effect, Accuse) and effect.evidence:
                self._check(replica, effect)

    def _check(self, replica: Replica, effect: Accuse) -> None:
        world = replica.world
        try:
            claims = check_evidence(replica.chain.chain_id, effect.evidence)
        except DecodeError as fault:
            raise Violation("evidence", f"{effect.reason} has invalid evidence: {fault}", replica.number) from fault
        honest: Mapping[bytes, int] = {one.node_id: one.number for one in world.replicas}
        if not all(world.signatures.holds(claim) for claim in claims):
            raise Violation("evidence", f"{effect.reason} rests on a false signature", replica.number)
        if claims[0].author in honest:
            raise Violation("evidence", f"{effect.reason} against an honest voter", honest[claims[0].author])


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
        weights, quorum = true_weights(replica.world), quorum_of(replica.world)
        total, faults = sum(weights.values(), Fraction(0)), Fraction(replica.world.parameters["faults"])
        missing = sum((weight for voter, weight in weights.items() if voter not in held), Fraction(0))
        support: dict[bytes, Fraction] = {}
        for voter, vote in held.items():
            support[vote.block_hash] = support.get(vote.block_hash, Fraction(0)) + weights.get(voter, Fraction(0))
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
        support: Mapping[bytes, Fraction],
        bounds: tuple[Fraction, Fraction, Fraction],
    ) -> None:
        """Check a two-phase vote against the last round's `support`; `bounds` is (total, quorum, faults)."""
        total, quorum, faults = bounds
        named = replica.chain.header(vote.block_hash)
        own = support.get(vote.block_hash, Fraction(0))
        fault = ""
        if vote.round % 2:
            agreed = [one for one, weight in support.items() if 2 * weight > total + faults]
            is_blank = named is not None and named.number + 1 == vote.height
            if agreed != ([] if is_blank else [vote.block_hash]):
                fault = f"{float(own / total):.2f} chose it before, and {len(agreed)} candidates are agreed on"
            elif is_blank and sum(support.values(), Fraction(0)) <= quorum:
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
            elif sum(support.values(), Fraction(0)) <= quorum:
                fault = "too few have voted in the round before"
        if fault:
            where = f"round {vote.round} at height {vote.height}"
            raise Violation(
                "rounds", f"{replica.name} votes in {where} against the votes held: {fault}", replica.number
            )

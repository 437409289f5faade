"""The weighing of peers with other final blocks: whether they or this node have left the validators' history."""

from collections.abc import Mapping

from raclette.engine.contract import Engine, optional_members
from raclette.node.fork_watch import Finding
from raclette.node.health.conditions import Fork
from raclette.node.rival_certificates import Signers
from raclette.protocols.terms import TermsEngine


def fork_of(findings: Mapping[bytes, Finding], engine: Engine, me: bytes) -> Fork | None:
    """Return what contradicts the node `me`, if anything does (FORK-8)."""
    rivals = {peer: found for peer, found in sorted(findings.items()) if found.signers is not None}
    if not rivals:
        return None
    power = _voting_power(engine)
    counted = [peer for peer, found in rivals.items() if found.signers is Signers.IN_CHARGE]
    witnesses = tuple(peer for peer in counted if power.get(peer)) or tuple(counted)
    if witnesses:
        number = min(rivals[peer].number for peer in witnesses)
        agreeing = [peer for peer, found in findings.items() if found.signers is None and found.number >= number]
        against, support = (sum(power.get(peer, 0) for peer in side) for side in (witnesses, (me, *agreeing)))
        tolerated = max(0, sum(power.values()) - 1) // 3
        if against > min(tolerated, support) or not (support or agreeing):
            return Fork(number, witnesses, prevails=True)
    return Fork(min(found.number for found in rivals.values()), tuple(rivals), prevails=False)


def _voting_power(engine: Engine) -> Mapping[bytes, int]:
    if isinstance(engine, TermsEngine):
        return engine.terms.current.record.seats
    declared = optional_members(engine).voting_power
    return dict.fromkeys(engine.validators(), 1) if declared is None else declared()

"""Each node's voting power at the genesis of a simulated run: its stake, hash power or seats.

*Seats* are the voting weights of a listed validator set. A protocol that `seals` uses proof of work. One that `enrolls`
weighs votes by stake, and node i's stake is the balance of account i in genesis. The last `config.observers` nodes do
not vote.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from math import gcd
from typing import Literal

from raclette.chain.genesis import address
from raclette.chain.validator_registry import Member
from raclette.primitives.signing import parse_node_id
from raclette.protocols import find_protocol
from raclette.protocols.parameters import parse_parameters
from raclette.sim.config import SimConfig, make_alloc, make_signers, protocol_parameters


@dataclass(frozen=True)
class VotingPower:
    """Relative `amounts` by node number, and the name of their `unit` for reports.

    The unit is "weight" where a protocol derives its own voting weights, which are not proportional to stake.
    """

    unit: Literal["stake", "weight", "hash power", "seats"] = "seats"
    amounts: tuple[int, ...] = ()

    def share(self, nodes: Iterable[int]) -> float:
        """Return the part that `nodes` hold together, from 0 to 1."""
        return sum(self.amounts[node] for node in nodes) / max(1, sum(self.amounts))


def voting_power(config: SimConfig) -> VotingPower:
    """Return stake where it weighs the votes, else hash power where nodes mine, else seats. Raises ConfigError."""
    protocol = find_protocol(config.protocol)
    voters = config.nodes - config.observers
    equal = (1,) * voters + (0,) * config.observers
    if protocol.seals and not protocol.enrolls:
        return VotingPower("hash power", config.hash_shares or equal)

    ids = [signer.public_key for signer in make_signers(config)]
    parameters = dict(parse_parameters(protocol.parameters, protocol_parameters(config, ids)))
    if protocol.enrolls:
        members = [
            Member(node_id, address(account, "alloc"), int(entry.get("balance", 0)))
            for node_id, (account, entry) in zip(ids[:voters], make_alloc(config).items(), strict=False)
        ]
        weights = protocol.declared.vote_weights(parameters, members)
        power = weights or {member.node_id: member.stake for member in members}
        divisor = gcd(*power.values()) or 1
        return VotingPower("weight" if weights else "stake", tuple(power.get(node_id, 0) // divisor for node_id in ids))

    if "validators" not in parameters:
        return VotingPower("seats", equal)
    validators = [parse_node_id(text) for text in parameters["validators"]]
    seats = dict(zip(validators, parameters.get("weights") or [1] * len(validators), strict=False))
    return VotingPower("seats", tuple(seats.get(node_id, 0) for node_id in ids))

"""Committees that are drawn by stake or elected by mining, as JSON for RPC and the explorer.

A *committee* is the set of nodes that vote on a block. A member's *seats* are its voting weight, and `needed` is the
quorum in seats. A protocol's `Declaration` reports its committees in one of two ways (`protocols.committee_reports`):

- `draw`: a lottery by stake chooses a committee for each block.
- `rotation`: a separate mined chain elects a committee for each *day*, a term of office. Seats go to the miners of
  blocks, or of *fruits*, the small proofs of work that mined blocks include.
"""

from collections.abc import Collection, Mapping
from functools import cached_property
from typing import TYPE_CHECKING, Any

from raclette.chain.header import Header
from raclette.node.view import NodeView
from raclette.protocols.committee_reports import Draw, ElectedDay, Rotation, ends_of, members_after
from raclette.rpc.block_votes import describe_node

if TYPE_CHECKING:
    from raclette.protocols import Declaration

Json = dict[str, Any]


class Committees:
    """Reader of a node's committees, created for one request. `names` maps hexadecimal node ids to names.

    Each call reads the state of at most one block.
    """

    def __init__(self, view: NodeView, declared: Declaration, names: Mapping[str, str]) -> None:
        self._view = view
        self._protocol = declared
        self._names = names

    @cached_property
    def _rotation(self) -> Rotation | None:
        return None if self._protocol.rotation is None else self._protocol.rotation(self._view)

    def current(self) -> Json | None:
        """Return the result of `raclette_committees`; None if the protocol declares no committees."""
        # Without a header, `draw` returns the committee of the next block.
        if self._protocol.draw is not None and (draw := self._protocol.draw(self._view, None)):
            return {"next": self._drawn_json(draw, self._view.head.number + 1), "days": []}
        if (rotation := self._rotation) is None:
            return None
        return {
            "next": self._elected_json(rotation, rotation.in_charge, rotation.leader, self._view.head.number + 1),
            "days": [self._day_json(day) for day in rotation.days],
            "minedHeight": rotation.mined,
            "changeDue": rotation.due,  # the mined height of the next election or handover
        }

    def of_block(self, header: Header, *, with_stakes: bool = True) -> Json | None:
        """Return the committee of a canonical block, with its signers; None if it has none."""
        if not header.number:
            return None
        # The empty tuple means that no node ids are offered to complete a shortened id in the header.
        proposer = self._protocol.proposer(header, ())
        if self._protocol.draw is not None and (draw := self._protocol.draw(self._view, header)):
            committee = self._drawn_json(draw, header.number, with_stakes=with_stakes)
        elif self._rotation is not None:
            committee = self._elected_json(self._rotation, self._protocol.day(header), proposer, header.number)
        else:
            return None
        signers = [describe_node(node, self._names) for node in self._view.signers(header.hash)]
        signed = {signer["id"] for signer in signers}
        for member in committee["members"]:
            member["signed"] = member["id"] in signed
        signed_seats = sum(member["seats"] for member in committee["members"] if member["signed"])
        return committee | {
            "proposer": self._node_json(proposer),
            "signers": signers,
            "signedSeats": signed_seats if committee["members"] else None,
        }

    def _drawn_json(self, draw: Draw, block_number: int, *, with_stakes: bool = True) -> Json:
        """Render a drawn committee. `with_stakes` adds the stakes, which requires reading a block's state."""
        holders = members_after(self._view, draw.staked_at) if with_stakes else []
        stakes = {holder.node_id: str(holder.stake) for holder in holders}
        return {
            "chosenBy": "stake",
            "block": block_number,
            "leader": self._node_json(draw.leader),
            "seats": sum(draw.seats.values()),
            "needed": draw.needed,
            "stakedAt": draw.staked_at,
            "totalStake": str(sum(holder.stake for holder in holders)) if holders else None,
            "members": _sorted_by_seats(
                [self._member_json(node, seats) | {"stake": stakes.get(node)} for node, seats in draw.seats.items()]
            ),
        }

    def _elected_json(self, rotation: Rotation, day_number: int, leader: bytes, block_number: int) -> Json:
        """Render a day's committee for one block. It has no members if the day is too old to be known."""
        day = rotation.find(day_number)
        unknown: Json = {"chosenBy": None, "day": day_number, "seats": None, "needed": None, "members": []}
        return {"block": block_number, "leader": self._node_json(leader)} | (
            unknown if day is None else self._day_json(day)
        )

    def _day_json(self, day: ElectedDay) -> Json:
        """Render a day. "mined" is [first, last] of the blocks that elected it, "ordered" of those that it decided."""
        members = [self._member_json(node, seats) | {"mined": day.mined_by(node)} for node, seats in day.seats.items()]
        return {
            "chosenBy": "fruits" if day.by_fruits else "blocks" if day.mined else "genesis",
            "day": day.number,
            "state": day.state,
            "seats": len(day.owners),
            "needed": day.needed,
            "mined": ends_of(day.mined),
            "ordered": ends_of(day.blocks),
            "members": _sorted_by_seats(members),
        }

    def _member_json(self, node_id: bytes, seats: int) -> Json:
        return describe_node(node_id, self._names) | {"seats": seats}

    def _node_json(self, node_id: bytes) -> Json | None:
        return describe_node(node_id, self._names) if node_id else None


def _sorted_by_seats(members: Collection[Json]) -> list[Json]:
    return sorted(members, key=lambda member: (-member["seats"], member["name"], member["id"]))


def as_election(header: Header, committee: Json) -> Json:
    """Return a committee's vote in the form of `raclette_blockVotes`: one candidate, with seats as weights."""
    seats = {member["id"]: member["seats"] for member in committee["members"]}
    candidate = {
        "hash": "0x" + header.hash.hex(),
        "miner": committee["proposer"],
        "elected": True,
        "weight": committee["signedSeats"],
        "voters": [signer | {"weight": seats.get(signer["id"])} for signer in committee["signers"]],
    }
    return {
        "number": header.number,
        "totalWeight": committee["seats"],
        "candidates": [candidate],
        "committee": committee,
    }

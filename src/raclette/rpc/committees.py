"""Committees that are drawn by stake or elected by mining, as JSON for RPC and the explorer."""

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
    """Reader of a node's committees for one request. No call reads the states of several blocks."""

    def __init__(self, view: NodeView, declared: "Declaration", names: Mapping[str, str]) -> None:
        self._view = view
        self._declared = declared
        self._names = names

    @cached_property
    def _rotation(self) -> Rotation | None:
        return None if self._declared.rotation is None else self._declared.rotation(self._view)

    def current(self) -> Json | None:
        """Return the result of `raclette_committees`; None if the protocol declares no committees."""
        if self._declared.draw is not None and (draw := self._declared.draw(self._view, None)):
            return {"next": self._drawn(draw, self._view.head.number + 1), "days": []}
        if (rotation := self._rotation) is None:
            return None
        return {
            "next": self._elected(rotation, rotation.in_charge, rotation.leader, self._view.head.number + 1),
            "days": [self._day(day) for day in rotation.days],
            "minedHeight": rotation.mined,
            "changeDue": rotation.due,
        }

    def of_block(self, header: Header, *, with_stakes: bool = True) -> Json | None:
        """Return the committee of a canonical block, with its signers; None if it has none."""
        if not header.number:
            return None
        proposer = self._declared.proposer(header, ())
        if self._declared.draw is not None and (draw := self._declared.draw(self._view, header)):
            found = self._drawn(draw, header.number, with_stakes=with_stakes)
        elif self._rotation is not None:
            found = self._elected(self._rotation, self._declared.day(header), proposer, header.number)
        else:
            return None
        signers = [describe_node(node, self._names) for node in self._view.signers(header.hash)]
        signed = {signer["id"] for signer in signers}
        for member in found["members"]:
            member["signed"] = member["id"] in signed
        seats = sum(member["seats"] for member in found["members"] if member["signed"])
        return found | {
            "proposer": self._node(proposer),
            "signers": signers,
            "signedSeats": seats if found["members"] else None,
        }

    def _drawn(self, draw: Draw, block: int, *, with_stakes: bool = True) -> Json:
        holders = members_after(self._view, draw.staked_at) if with_stakes else []
        stakes = {holder.node_id: str(holder.stake) for holder in holders}
        return {
            "chosenBy": "stake",
            "block": block,
            "leader": self._node(draw.leader),
            "seats": sum(draw.seats.values()),
            "needed": draw.needed,
            "stakedAt": draw.staked_at,
            "totalStake": str(sum(holder.stake for holder in holders)) if holders else None,
            "members": _ranked([self._member(*one) | {"stake": stakes.get(one[0])} for one in draw.seats.items()]),
        }

    def _elected(self, rotation: Rotation, number: int, leader: bytes, block: int) -> Json:
        day = rotation.find(number)
        unknown: Json = {"chosenBy": None, "day": number, "seats": None, "needed": None, "members": []}
        return {"block": block, "leader": self._node(leader)} | (unknown if day is None else self._day(day))

    def _day(self, day: ElectedDay) -> Json:
        members = [self._member(node, seats) | {"mined": day.mined_by(node)} for node, seats in day.seats.items()]
        return {
            "chosenBy": "fruits" if day.by_fruits else "blocks" if day.mined else "genesis",
            "day": day.number,
            "state": day.state,
            "seats": len(day.owners),
            "needed": day.needed,
            "mined": ends_of(day.mined),
            "ordered": ends_of(day.blocks),
            "members": _ranked(members),
        }

    def _member(self, node_id: bytes, seats: int) -> Json:
        return describe_node(node_id, self._names) | {"seats": seats}

    def _node(self, node_id: bytes) -> Json | None:
        return describe_node(node_id, self._names) if node_id else None


def _ranked(members: Collection[Json]) -> list[Json]:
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

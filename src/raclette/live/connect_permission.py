"""The rule of which peers a node or a tracker (a directory server of peers) admits.

Two things can restrict links: the permission `connect`, a list of node ids in the chain's state, and the operator's
setting `[network] allow`. The rule is an `Admission`: a function of a peer's id and role that returns the reason for a
refusal, or "" to admit the peer. The role is None for a caller that only fetches the genesis file or a snapshot.

Both ends of a link apply the rule, each by the state at its own head. A node that is behind has an old list, so it also
admits its configured peers, unless its chain has revoked them. It does not trust addresses from a tracker, where any
key can register.
"""

from collections.abc import Callable, Collection, Container

from raclette.chain.genesis import Genesis
from raclette.ledgers.permissions import CONNECT, PERMISSIONS, REVOKED, explain_refusal, has_grant, permissions_of
from raclette.live.transport.contract import Admission, Role
from raclette.node.node import Node

_ASK_A_NODE = "a tracker cannot check permissions; name a node of the network instead"


def node_admission(
    node: Node, configured: Container[bytes], tracker: Callable[[], bytes | None], allowed: Collection[bytes] = ()
) -> Admission | None:
    """Return the node's rule; None if neither genesis nor `allowed` restricts connections.

    `configured` has the node ids of `network.peers`, `allowed` those of `network.allow`, and `tracker()` returns the id
    of the node's tracker. Validators and nodes about to become validators (`is_needed`) are always admitted.
    """
    # The ledger is the chain's application. `rules.names` are the permissions that it enforces.
    rules = permissions_of(node.ledger)
    is_on_chain = rules is not None and CONNECT in rules.names
    if not is_on_chain and not allowed:
        return None

    def refusal_reason(peer: bytes, role: Role | None) -> str:
        if peer in allowed or node.is_needed(peer) or (role is Role.TRACKER and peer == tracker()):
            return ""
        is_known = peer in configured or peer in _outgoing_validators(node)
        if not is_on_chain:
            return "" if is_known else _not_listed_message(peer, "node")
        state = node.chain.state(node.chain.head.hash)
        # REVOKED is a second list in the state: the nodes from which `connect` has been withdrawn.
        if has_grant(CONNECT, peer, state) or (is_known and not has_grant(REVOKED, peer, state)):
            return ""
        return explain_refusal(peer, CONNECT)

    return refusal_reason


def _outgoing_validators(node: Node) -> tuple[bytes, ...]:
    """Return the previous term's validators, until the current term has a final block of its own.

    A *term* is the period of one validator set. The outgoing validators must still pass their last block, the `base` of
    the current term, to the new ones.
    """
    terms = node.view.terms()  # None if the protocol cannot change its validators
    if terms is None or not terms.current.number or node.chain.finalized.number > terms.current.base.number:
        return ()
    return terms.all[-2].record.validators  # `all` ends with the current term


def tracker_admission(genesis: Genesis, allowed: Collection[bytes]) -> Admission | None:
    """Return the tracker's rule; None if it admits all.

    A tracker has no state in which to look up `connect`. Without `allowed`, it admits all links on a chain with that
    permission, and only refuses to send the genesis file.
    """
    if allowed:
        return lambda peer, _: "" if peer in allowed else _not_listed_message(peer, "tracker")
    section = genesis.ledger_parameters.get(PERMISSIONS)
    if isinstance(section, dict) and CONNECT in section:
        return lambda _, role: "" if role is not None else _ASK_A_NODE
    return None


def _not_listed_message(peer: bytes, process: str) -> str:
    return f"the {process} admits listed nodes only; its operator can add 0x{peer.hex()} to network.allow"

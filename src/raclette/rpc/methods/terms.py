"""RPC methods for changes of the validator set. They never sign, because RPC has no authentication.

Operators read the set with `raclette_terms`, verify its history from genesis with `raclette_borders`, and submit
what they have signed elsewhere with `raclette_approve` or `raclette_withdraw`. The handlers' docstrings are published;
that of `terms` explains the JSON keys. The wallet and the command line also use the `describe_*` functions.

The concepts are those of `protocols.terms`:

- A *term* is the period of one validator set. Its *record* has the validators, their weights (*seats*), the protocol's
  parameters and a version number of the consensus *rules*.
- A *certificate* is a quorum's signed proof that a block is final. Not every final block has its own.
- A *border* is a term's last block with its proof and the next record. That block is the `base` of the next term.
- `Terms`, called `history` here, has the `current` term and all `borders`; `borders[n]` ends term n.
- A *proposal* is a record for the next term with its signed approvals. Its *shortfall* says what it still needs.
- A *reset* is a change that operators make without approvals, after the quorum was lost.
- A *silent* validator does not sign, for example after losing its stored votes. A record can *renew* it, so that it
  may sign again.
"""

from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING, Any

from raclette.chain.header import Header
from raclette.chain.limits import RETENTION
from raclette.node.view import NodeView
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.hashing import sha256
from raclette.rpc.errors import invalid_parameters, refusal
from raclette.rpc.parameter_types import COUNT, DATA, HASH
from raclette.rpc.render import hex_data, plain
from raclette.rpc.table import Context, MethodTable, Parameter, Reads
from raclette.version import software

if TYPE_CHECKING:  # a development chain loads no protocol
    from raclette.node.health.conditions import Facts
    from raclette.protocols.terms import Border, Proposal, Term, TermRecord, Terms

# Bytes of borders after which an answer ends; the caller continues at `next`.
BORDER_BYTES_MAX = 256 * 1_024
# How many final blocks `_last_certified` searches for a certificate before it falls back to the term's base.
UNCERTIFIED_MAX = 256
# Length to which `reset_id` shortens its hash.
RESET_ID_BYTES = 16


def no_terms(name: str) -> Refused:
    """Return the refusal for a protocol without terms, with what to do there instead."""
    from raclette.protocols import known_protocol

    protocol = known_protocol(name)
    if protocol is None:  # as on a development chain
        advice = "one process makes every block; `raclette up` starts a network with validators"
    elif protocol.enrolls:  # votes are weighted by stake
        advice = "nodes vote with stake: `raclette node enroll` gives a node an account's vote, and --leave ends it"
    elif protocol.seals:  # blocks are mined
        advice = "any node takes part by mining: `raclette join` adds one, and stopping it removes it"
    else:
        advice = "a custom protocol must use the protocol kit for this: see `raclette docs write-a-protocol`"
    return Refused(
        "no-terms", f"the protocol {name} has no set of validators that can be changed by approvals; {advice}"
    )


def describe_record(term: Term, record: TermRecord, silent: Collection[bytes] = ()) -> dict[str, Any]:
    """Return `record`, which is that of `term` or is proposed to follow it, as JSON data.

    "seats" is the total weight, and "quorum" the weight that decides. "may_be_offline" is how many more validators can
    fail, heaviest first, with a quorum left. The `silent` ones count as offline already, unless the record renews them.
    """
    renewed = term.renewed(record)
    absent = [node_id for node_id in record.validators if node_id in silent and node_id not in renewed]
    committee = term.committee_of(record)  # applies the protocol's quorum rule to the record's weights
    return {
        "term": record.number,
        "validators": [{"id": hex_data(node_id), "weight": weight} for node_id, weight in record.seats.items()],
        "seats": committee.seats,
        "quorum": committee.quorum,
        "may_be_offline": committee.may_be_offline_besides(absent),
        "silent": [hex_data(node_id) for node_id in absent],
        "rules": record.rules,
        "parameters": plain(
            {key: value for key, value in record.parameters.items() if key not in ("validators", "weights")}
        ),
    }


def reset_id(reset: Border) -> str:
    """Return the hash by which operators compare a reset."""
    return hex_data(sha256(reset.encode())[:RESET_ID_BYTES])


def describe_resets(borders: Sequence[Border]) -> list[dict[str, Any]]:
    """Return the resets among these borders as JSON data."""
    return [{"term": border.record.number, "id": reset_id(border)} for border in borders if border.is_reset]


def describe_term(
    terms: Terms, proposals: Sequence[Proposal], certified: Header, silent: Collection[bytes]
) -> dict[str, Any]:
    """Return the current term and its open proposals as JSON data.

    `certified` is the final block that "trust" offers as a checkpoint to joining nodes.
    """
    term = terms.current
    return describe_record(term, term.record, silent) | {
        "above": term.base.number,
        "resets": describe_resets(terms.borders),
        "stopped": term.problem or None,
        "trust": f"{certified.number}:{hex_data(certified.hash)}",
        "proposals": [
            describe_record(term, approvals.record, silent)
            | {
                "id": hex_data(approvals.record.hash),
                "approved_by": [hex_data(signer) for signer in sorted(approvals.signers)],
                "lacks": shortfall or None,
            }
            for approvals, shortfall in proposals
        ],
    }


def summarise_term(view: NodeView) -> dict[str, Any] | None:
    """Return the current term in figures, with this node's role; None if the protocol has no terms."""
    if (history := view.terms()) is None:
        return None
    term, proposals = history.current, view.proposals()
    facts = view.facts()  # the inputs of the node's health checks
    figures = describe_record(term, term.record, _silent_nodes(view, facts))
    return {
        "number": term.number,
        "role": facts.role,
        "active": facts.is_active,  # false if node.toml tells the node only to follow the chain
        "validators": term.committee.size,
        **{key: figures[key] for key in ("seats", "quorum", "may_be_offline", "silent")},
        "unlinked": len(facts.unlinked),  # validators to which this one has no connection
        "proposals": len(proposals),
        "waiting": [shortfall for _, shortfall in proposals if shortfall],
    }


def _silent_nodes(view: NodeView, facts: Facts) -> tuple[bytes, ...]:
    """Return the ids of the connected validators that do not sign or vote, plus this node if it does not sign."""
    return (*facts.silent, *facts.abstainers, *(() if facts.signs else (view.node_id,)))


def _require_terms(view: NodeView) -> Terms:
    history = view.terms()
    if history is None:
        raise refusal(no_terms(view.consensus()["protocol"]))
    return history


def _last_certified(view: NodeView, base: Header) -> Header:
    """Return the last final block above `base` that has a certificate, or else `base`."""
    header: Header | None = view.finalized
    for _ in range(UNCERTIFIED_MAX):
        if header is None or header.number <= base.number:
            break
        if view.certificate(header.hash):
            return header
        # Blocks below `view.first` are pruned.
        header = view.header(header.parent_hash) if header.number > view.first else None
    return base


def _nodes_with_full_history(view: NodeView) -> list[bytes]:
    """Return the ids of the nodes, among this one and its peers, that have block 1.

    `first` is a node's oldest unpruned block. A node at height 0 has pruned nothing, but has no block 1 either. It
    counts only while this node is at height 0 too, when there is no history to keep.
    """
    head = view.head.number
    nodes = [(view.node_id, view.first, head), *((peer.node_id, peer.first, peer.height) for peer in view.peers())]
    return [node_id for node_id, first, height in nodes if first <= 1 and (height or not head)]


def terms(context: Context) -> dict[str, Any]:
    """Return the current term: number, validators with weights, quorum, rules, parameters and open proposals.

    The term began `above` that block. `stopped` says what to install if the node cannot follow it. `trust` names a
    recent final block, or on a chain of more than 2,048 blocks the one above which the term began; `resets` names the
    terms that began without approvals. Each proposal says what it `lacks`: approvals or signs of life. `nodes` has
    this node and its peers, each with the highest `rules` that it knows;
    `keep_history` has the ids of those that claim block 1. `proof` has the signed data behind the terms, for clients
    that verify them. `silent` has the validators among `nodes` that do not sign, or whose votes have long been
    missing; `may_be_offline` counts further ones.
    `seen_proposal` says whether the node knows of any proposal in this term, also of one that is no longer open.
    Error `reason`: `no-terms`.
    """
    from raclette.protocols.terms import RULES_KNOWN

    view = context.view
    history, proposals = _require_terms(view), view.proposals()
    base, host = history.current.base, context.backend.host_info()
    recent = _last_certified(view, base)
    # `certified` is offered as `trust`, so a joining node must be able to find it. One that joins from a snapshot gets
    # only the last `snapshot_headers` headers, but every border. So on a longer chain, offer the last border's block,
    # whose hash also covers all earlier terms. "proof" has `recent` in either case.
    certified = base if view.finalized.number > RETENTION.snapshot_headers else recent
    this_node = {
        "node_id": view.node_id.hex(),
        "name": host.get("name", ""),
        "version": software(),
        "rules": RULES_KNOWN,
    }
    # `links` are the open connections, not all of which lead to nodes.
    nodes = [this_node, *(link for link in host.get("links", ()) if link["role"] == "node")]
    facts = view.facts()
    return describe_term(history, proposals, certified, _silent_nodes(view, facts)) | {
        "seen_proposal": facts.has_seen_proposal,
        "syncing": view.syncing() is not None,
        "nodes": [
            {"id": "0x" + node["node_id"], **{key: node[key] for key in ("name", "version", "rules")}} for node in nodes
        ],
        "keep_history": [hex_data(node_id) for node_id in _nodes_with_full_history(view)],
        "proof": {
            "genesis": hex_data(view.genesis.hash),
            "genesisHeader": hex_data(view.genesis.encoded),
            "head": view.head.number,
            "recentHeader": hex_data(recent.encoded),
            "recentCertificate": hex_data(view.certificate(recent.hash)),
            "header": hex_data(certified.encoded),
            "certificate": hex_data(view.certificate(certified.hash)),
            "approvals": [hex_data(proposal.approvals.encode()) for proposal in proposals],
        },
    }


def borders(context: Context, first: int) -> dict[str, Any]:
    """List the encoded borders that end term `first` and later ones. Continue at `next` until it is null."""
    remaining, bytes_left = _require_terms(context.view).borders[first:], BORDER_BYTES_MAX
    page: list[str] = []
    for border in remaining:
        if bytes_left <= 0:
            break
        page.append(hex_data(encoded := border.encode()))
        bytes_left -= len(encoded)
    return {"borders": page, "next": first + len(page) if len(page) < len(remaining) else None}


async def approve(context: Context, data: bytes) -> str:
    """Submit a record of the next term with one signed approval; return the record's hash once that is on disk.

    Error `reason`s: `no-terms`, and `approval-` with `signature`, `term`, `parameters`, `signer`, `expired`, `early`
    or `replaced`.
    """
    return await _submit(context, data, is_withdrawal=False)


async def withdraw(context: Context, data: bytes) -> str:
    """Submit a validator's signed withdrawal of its approvals; return the record's hash once that is on disk.

    A withdrawal is encoded as an approval that expires at time 0. Error `reason`s: those of `raclette_approve`.
    """
    return await _submit(context, data, is_withdrawal=True)


async def _submit(context: Context, data: bytes, *, is_withdrawal: bool) -> str:
    """Hand one encoded approval or withdrawal to the node, which verifies and stores it; return the record's hash."""
    from raclette.protocols.terms import Approvals

    _require_terms(context.view)
    try:
        approvals = Approvals.decode(data)  # a record with at least one entry in `signed`
    except DecodeError as error:
        raise invalid_parameters(f"invalid argument 0: {error}") from None
    if len(approvals.signed) > 1:  # each costs a signature check on the event loop
        raise invalid_parameters(f"invalid argument 0: {len(approvals.signed)} approvals, want one in each call")
    if approvals.signed[0].is_withdrawal != is_withdrawal:
        want = "a withdrawal, which expires at time 0" if is_withdrawal else "an approval, which expires after time 0"
        raise invalid_parameters(f"invalid argument 0: it expires at time {approvals.signed[0].expires}, want {want}")
    try:
        await context.backend.submit_approvals(approvals)
    except Refused as refused:
        raise refusal(refused) from None
    return hex_data(approvals.record.hash)


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    validators = [{"id": "0x" + "a1" * 32, "weight": 1}]
    table.add("raclette_terms", Reads.NODE, returns="object", example={"term": 2, "validators": validators, "…": "…"})(
        terms
    )
    table.add(
        "raclette_borders",
        Reads.NODE,
        Parameter("first", COUNT, 0, example=0),
        returns="object",
        example={"borders": ["0xf904…"], "next": None},
    )(borders)
    table.add("raclette_approve", Reads.NODE, Parameter("approval", DATA), returns="hash", example=HASH.example)(
        approve
    )
    table.add("raclette_withdraw", Reads.NODE, Parameter("withdrawal", DATA), returns="hash", example=HASH.example)(
        withdraw
    )

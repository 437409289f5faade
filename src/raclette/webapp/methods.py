"""The RPC methods on the wallet page's port: those that its scripts and links need, and no others.

This port is public, so no answer may identify the node or its peers. `server` serves the table of `page_methods`: some
of the node's ordinary methods, a few of them with other handlers, and the `page_*` methods that exist only here.

Handlers read the chain through `context.view`. The *host* is the process that runs the node, and a *term* is the period
of one validator set. `Reads` and `Finds` say whether a method reads one thing or searches the history.
"""

import time
from dataclasses import replace
from typing import Any

from raclette.chain.presets import is_sample
from raclette.ledgers import capabilities_of
from raclette.ledgers.permissions import SEND, permissions_of
from raclette.rpc.elections import Electorates
from raclette.rpc.methods import method_table
from raclette.rpc.methods.explorers import CURSOR
from raclette.rpc.methods.state import ask_ledger
from raclette.rpc.methods.terms import terms
from raclette.rpc.parameter_types import ADDRESS, BLOCK, BOOLEAN, COUNT, HASH, TEXT, BlockRef, Kind, read_list
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context, Finds, MethodTable, Parameter, Reads
from raclette.webapp.activity import (
    PAGE,
    activity_of,
    condition_of,
    has_treasury,
    header_at,
    is_ready,
    names_of,
    query_head,
)
from raclette.webapp.acts import acts_of
from raclette.webapp.ballot_times import BallotTimes
from raclette.webapp.batched_sender import BatchedSender
from raclette.webapp.changes import PageChanges
from raclette.webapp.election_queries import ElectionQueries
from raclette.webapp.election_transactions import election_transactions
from raclette.webapp.public_horizon import with_public_horizon

# The node's ordinary methods that the pages use.
ALLOWED = (
    "eth_estimateGas",
    "eth_gasPrice",
    "eth_getBalance",
    "eth_getTransactionByHash",
    "eth_getTransactionCount",
    "eth_getTransactionReceipt",
    "eth_maxPriorityFeePerGas",
    "eth_sendRawTransaction",
    "raclette_books",
    "raclette_borders",
    "raclette_faucet",
    "raclette_genesis",
    "raclette_proveQuery",
    "raclette_proveTransaction",
    "raclette_query",
)
# A CLI command that is given an election's or invitation's link uses this port as its node, and also needs these.
FOR_LINKS = ("eth_chainId", "eth_getRawTransactionByHash")
# Needed by browser tabs that still run an earlier release's page, and by `wallet history` at this port.
FOR_OLDER_PAGES = ("raclette_history",)
_PROOF_FIELDS = ("genesis", "genesisHeader", "head", "recentHeader", "recentCertificate")
_ADDRESSES = Kind("addresses", f"At most {PAGE} addresses.", read_list(ADDRESS.read, PAGE), [ADDRESS.example])


def _is_sample(context: Context, address: bytes) -> bool:
    """Return whether the account is a sample account, whose key is public."""
    return is_sample(address)


def _backup(context: Context) -> dict[str, Any] | None:
    """Describe the server's last complete backup, without paths or hosts; null if none was tried."""
    return context.backend.host_info().get("backup")


def _proof_of_terms(context: Context) -> dict[str, Any]:
    """Return only the proof of the current validator set from `raclette_terms`, whose other fields name peers."""
    full_answer = terms(context)
    return {"term": full_answer["term"], "proof": {name: full_answer["proof"][name] for name in _PROOF_FIELDS}}


def page_methods(genesis_hash: bytes) -> MethodTable:
    """Return the method table of the wallet page's port."""

    def chain(context: Context, number: int, seen: bytes | None) -> dict[str, Any]:
        """Describe the chain. `hasBlock` tells whether block `number` has the hash `seen`; null if unknown."""
        view, faucet, ready = context.view, context.backend.host_info().get("faucet"), is_ready(context)
        permissions, header = permissions_of(view.ledger), header_at(context, number)
        # A missing header proves the block's absence only if it is above the head of a node that has caught up.
        is_known = header is not None or (ready and number > view.head.number)
        return {
            "chainId": view.chain_id,
            "genesisHash": hex_data(genesis_hash),
            "capabilities": list(capabilities_of(view.ledger)),
            "faucet": faucet and faucet["request_max"],
            "faucetAddress": faucet and faucet["address"],
            "restrictsSending": permissions is not None and SEND in permissions.names,
            "permissions": list(permissions.names if permissions else ()),
            # A community's own currency.
            "treasury": query_head(context, "treasury") if has_treasury(context) else None,
            "ready": ready,
            "horizon": context.horizon().to_json(),  # which blocks the node's answers cover, and whether it lags
            "condition": condition_of(context),  # the node's health
            "halted": context.is_halted(),
            "time": int(time.time()),
            "first": view.first,  # the blocks below it are pruned
            "head": hex_data(view.head.hash),
            "finalized": {"number": view.finalized.number, "hash": hex_data(view.finalized.hash)},
            "safe": view.safe.number,
            "hasBlock": (header is not None and header.hash == seen) if seen and is_known else None,
        }

    electorates = Electorates()

    async def electorate(context: Context, name: str, ref: BlockRef) -> dict[str, Any] | None:
        """Describe a secret election's voters at its opening, and the corrections since.

        The result is null if the election is unknown or has not opened yet.
        """
        _, state = await context.lookup.require_state(context.view, ref)
        status = ask_ledger(context, "secret_election", [name], state)
        return None if status is None else await electorates.read(context.view, status, state)

    table, node_methods = MethodTable(), method_table().methods
    table.methods = {name: node_methods[name] for name in (*ALLOWED, *FOR_LINKS, *FOR_OLDER_PAGES)}
    address = Parameter("address", ADDRESS)
    # A block that the page has seen earlier. The third argument of `Parameter` is the default.
    known_block = Parameter("number", COUNT, 0), Parameter("hash", HASH, None)
    changes, cursor = PageChanges(genesis_hash), Parameter("cursor", CURSOR, None)
    # `add` returns a decorator that registers the handler.
    table.add("raclette_terms", Reads.NODE, returns="object")(_proof_of_terms)
    table.add("page_chain", Reads.NODE, *known_block, returns="object")(chain)
    table.add("page_backup", Reads.NODE, returns="object")(_backup)
    table.add("page_isSample", Reads.NODE, address, returns="boolean")(_is_sample)
    table.add("page_activity", Finds.OWN, address, cursor, *known_block, returns="object")(activity_of)
    table.add("page_acts", Finds.OWN, cursor, returns="object")(acts_of)
    table.add("page_names", Reads.NODE, Parameter("addresses", _ADDRESSES), returns="array")(names_of)
    table.add("page_ballots", Reads.NODE, address, returns="array")(changes.ballots)
    table.add("page_digest", Finds.OWN, address, Parameter("tallies", BOOLEAN, False), returns="text")(changes.digest)
    election, start = Parameter("election", TEXT), Parameter("start", COUNT, 0)
    table.add("page_electionTransactions", Finds.OWN, election, start, returns="array")(election_transactions)
    table.add("page_electorate", Finds.OWN, election, Parameter("block", BLOCK), returns="object")(electorate)
    # Two ordinary methods get other handlers: submissions are batched, and queries about elections are cached.
    table.methods["eth_sendRawTransaction"] = replace(
        node_methods["eth_sendRawTransaction"], handler=BatchedSender().send
    )
    cached_queries = ElectionQueries()
    table.methods["raclette_query"] = replace(node_methods["raclette_query"], handler=cached_queries.query)
    table.add("page_weights", Reads.NODE, election, returns="array")(cached_queries.weights)
    table.add("page_ballotTimes", Reads.NODE, election, address, returns="array")(BallotTimes().read)
    # Hide the details of why the node may be out of date, which can name peers.
    table.methods = {name: with_public_horizon(method) for name, method in table.methods.items()}
    return table

"""The RPC methods on the wallet page's port: those that its scripts and links need, and no others.

The *wallet page* is a web app for payments and elections, which a node serves on a port of its own. That port is
public, so no answer may identify the node or its peers. `page_methods` builds its table of methods from:

- the node's ordinary methods in ALLOWED and FOR_LINKS, which are treated alike;
- a reduced `raclette_terms` (a *term* is the period of one validator set);
- the `page_*` methods, which exist only here. Each handler's docstring documents its method.

A handler gets a `Context`, and then its parameters by position. `context.view` reads the chain, and
`context.backend.host_info()` describes the node's process. `Reads.NODE` marks a plain read, and `Finds.OWN` a search of
the history. They matter only to a development chain on top of a remote one, which answers both kinds locally.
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
    "raclette_books",  # the bookkeeping of a community's currency
    "raclette_borders",  # the proofs of changes of the validator set
    "raclette_faucet",
    "raclette_genesis",
    "raclette_proveQuery",
    "raclette_proveTransaction",
    "raclette_query",
)
# A CLI command that is given an election's or invitation's link uses this port as its node, and also needs these.
# `wallet history` needs the last one.
FOR_LINKS = ("eth_chainId", "eth_getRawTransactionByHash", "raclette_history")
# The keys of "proof" in the answer of `raclette_terms` that this port passes on.
_PROOF_FIELDS = ("genesis", "genesisHeader", "head", "recentHeader", "recentCertificate")
# A parameter type: its name, description, parser and example. `PAGE` is the number of rows in a page of results.
_ADDRESSES = Kind("addresses", f"At most {PAGE} addresses.", read_list(ADDRESS.read, PAGE), [ADDRESS.example])


def _is_sample(context: Context, address: bytes) -> bool:
    """Return whether the account is a sample account, whose key is public."""
    return is_sample(address)


def _has_queued(context: Context, address: bytes) -> bool:
    """Return whether a transaction of the account waits in the mempool behind an unused nonce."""
    return not all(is_pending for _, is_pending in context.view.pool.waiting(address))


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
        view = context.view
        host = context.backend.host_info()
        faucet = host.get("faucet")  # None unless the node hands out test money
        ready = is_ready(context, host)
        permissions = permissions_of(view.ledger)  # its `names` are the restricted actions
        header = header_at(context, number)  # None if it is pruned or above the head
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
            "horizon": context.horizon(host).to_json(),  # which blocks the node's answers cover, and whether it lags
            "condition": condition_of(host),  # the node's health
            "halted": context.is_halted(host),
            "time": int(time.time()),
            "first": view.first,  # the blocks below it are pruned
            "head": hex_data(view.head.hash),
            "finalized": {"number": view.finalized.number, "hash": hex_data(view.finalized.hash)},
            "safe": view.safe.number,  # Ethereum's block tag: unlikely to be reverted, but perhaps not final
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

    table = MethodTable()
    node_methods = method_table().methods
    table.methods = {name: node_methods[name] for name in (*ALLOWED, *FOR_LINKS)}
    address = Parameter("address", ADDRESS)
    # The page names a block that it has cached, to learn whether the chain still has it. Handlers call the hash `seen`.
    known_block = (Parameter("number", COUNT, default=0), Parameter("hash", HASH, default=None))
    changes = PageChanges(genesis_hash)  # its `digest` changes whenever the page has something new to load
    cursor = Parameter("cursor", CURSOR, default=None)  # the "next" of the previous page of results
    # `add` returns a decorator that registers the handler. `returns` only documents the result's type.
    table.add("raclette_terms", Reads.NODE, returns="object")(_proof_of_terms)
    table.add("page_chain", Reads.NODE, *known_block, returns="object")(chain)
    table.add("page_backup", Reads.NODE, returns="object")(_backup)
    table.add("page_isSample", Reads.NODE, address, returns="boolean")(_is_sample)
    table.add("page_hasQueued", Reads.NODE, address, returns="boolean")(_has_queued)
    table.add("page_activity", Finds.OWN, address, cursor, *known_block, returns="object")(activity_of)
    table.add("page_acts", Finds.OWN, cursor, returns="object")(acts_of)
    table.add("page_names", Reads.NODE, Parameter("addresses", _ADDRESSES), returns="array")(names_of)
    table.add("page_ballots", Reads.NODE, address, returns="array")(changes.ballots)
    table.add("page_digest", Finds.OWN, address, Parameter("tallies", BOOLEAN, False), returns="text")(changes.digest)
    election = Parameter("election", TEXT)
    start = Parameter("start", COUNT, default=0)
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
    # Hide the details of why the node may be out of date, which can name peers. Keep this last, to cover all methods.
    table.methods = {name: with_public_horizon(method) for name, method in table.methods.items()}
    return table

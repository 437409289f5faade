"""Writes and verifies an election's *record*: a file with which anyone can check the result offline (SEC-32).

`make_record` writes it as JSON from an `Audit`, a verified election. `check_record` has three stages:

1. The checksum detects accidental changes. It is no signature: a forger can recompute it.
2. `Replay` executes the election's signed transactions. That rebuilds the *board*, the election's public data, whose
   ballots and result are then verified. This cannot show that no transaction was left out.
3. The optional proof closes that gap. It leads from block 0 through each change of validators (a *border*) to a header
   that they have certified, and by Merkle proofs to the election's logs in that block's state.

Anyone can create a chain, so the caller must still decide whether it trusts the one that the proof is about. A chain's
*fingerprint* is the hash of its block 0, and a `Pin` is the wallet's entry for a chain. A *term* is the period between
two borders, and its `base` is the header on which it starts.
"""

import json
from collections.abc import Callable, Iterator
from hashlib import sha256
from typing import Any, NamedTuple

from raclette.chain.header import Header
from raclette.chain.proofs import ProvenState
from raclette.ledgers import LEDGERS, ledger_of
from raclette.ledgers.poll.secret.queries import PAGE_ENTRIES
from raclette.primitives.errors import ConfigError, PeerFault
from raclette.primitives.text import decode
from raclette.primitives.units import MEBIBYTE
from raclette.protocols import PROTOCOLS
from raclette.protocols.terms import Border
from raclette.rpc.render import hex_data
from raclette.wallet.pins import Pin, Pins
from raclette.wallet.proven_client import ProvenClient
from raclette.wallet.secret_elections.board import Board, check_board, expect, mismatch, verifying
from raclette.wallet.secret_elections.replay import Replay, Step
from raclette.wallet.secret_elections.verification import Audit
from raclette.wallet.trusted_chain import TrustedChain, check_density, read_hex, verified_rules

KIND = "raclette-election"
FORMAT = 1  # the version of the file's layout
SUFFIX = ".record.json"
# The size limit for callers that read a record's file: about 200,000 ballots of five choices.
RECORD_BYTES_MAX = 1_024 * MEBIBYTE


class CheckedRecord(NamedTuple):
    """A valid record. `chain` is the fingerprint of the chain whose validators confirm it; None without that proof."""

    audit: Audit
    chain: bytes | None


def _proven_queries(board: Board) -> Iterator[tuple[str, list[Any]]]:
    """Yield (query, arguments) for the status and each page of the logs, which list every action with its hash."""
    # The proof's "state" has one Merkle proof for each, in this order, so the order is part of the file format.
    name = board.status["id"]
    ballot_count = board.status["ballots"]  # includes those that a later ballot has replaced
    yield "secret_election", [name]
    # The log "casts" has the ballots, and "trace" has all other actions.
    for log, count in (("trace", len(board.events) - ballot_count), ("casts", ballot_count)):
        yield from ((f"secret_{log}", [name, start]) for start in range(0, count, PAGE_ENTRIES))


async def proof_of(board: Board, prover: ProvenClient) -> dict[str, Any]:
    """Fetch the record's proof. `board` must have been read at `prover.header`, the block this client has verified."""
    block = hex_data(prover.header.hash)
    # `unverified` returns the node's answer as it is. `check_record` verifies these proofs.
    trie_nodes = [await prover.unverified("raclette_proveQuery", *query, block) for query in _proven_queries(board)]
    return {
        "genesisHeader": hex_data(prover.chain.terms.all[0].base.encoded),  # block 0
        "genesis": decode(await prover.genesis_file()),
        "borders": [hex_data(border.encode()) for border in prover.chain.terms.borders],
        "header": hex_data(prover.header.encoded),
        "certificate": hex_data(prover.certificate),
        "state": trie_nodes,
    }


def _encode_with_checksum(fields: dict[str, Any]) -> bytes:
    """Encode the fields and their SHA-256. A valid file has exactly these bytes."""
    return json.dumps({**fields, "sha256": sha256(json.dumps(fields).encode()).hexdigest()}).encode()


def make_record(audit: Audit, chain_id: int, proof: dict[str, Any] | None, tally: dict[str, Any]) -> bytes:
    """Encode the record of an audit whose `steps` have all transactions, with the result of `proof_of`, if any."""
    # `tally` is the answer of `secret_tally`: the encrypted sum and its decryptions, for programs that cannot replay.
    status = audit.board.status
    about = {"kind": KIND, "format": FORMAT, "chainId": chain_id}
    about |= {name: status[name] for name in ("id", "organiser", "height", "time")}
    steps = [[height, time, hex_data(raw)] for height, time, raw in audit.steps]
    return _encode_with_checksum({**about, "tally": tally, "transactions": steps, "proof": proof})


def check_record(
    data: bytes, pins: Pins, progress: Callable[[int, int], None] = lambda done, count: None, given: bytes | None = None
) -> CheckedRecord:
    """Verify a record: its checksum, a replay of its transactions, and its proof if it has one.

    The chains in `pins`, and the one with the fingerprint `given`, may load custom protocol or ledger modules. The
    record's chain need not be one of them. Raises Refused if the record is invalid. Raises ConfigError if it has
    another format, or if any other chain needs custom modules.
    """
    with verifying("the record"):  # turns errors from false or malformed data into Refused
        check_density(data)  # rejects JSON that would take too much memory when parsed
        fields = json.loads(data)
        fields.pop("sha256", None)
        if _encode_with_checksum(fields) != data or fields["kind"] != KIND:
            raise mismatch("its checksum is wrong: the file was changed, or is not from `raclette election export`")
    if fields.get("format") != FORMAT:
        raise ConfigError(
            f"the election's record file has format {fields.get('format')!r:.20}; this release reads {FORMAT}: upgrade "
            "Raclette"
        )
    with verifying("the record"):
        custom_modules = _untrusted_modules(fields["proof"], pins, given) if fields["proof"] else []
    if custom_modules:
        raise ConfigError(
            f"the record asks to run the custom module {custom_modules[0]!r:.60}, and its chain is not pinned (saved "
            "as trusted in your wallet); if you trust the chain and this machine's module of that name, add the "
            "chain's --fingerprint"
        )
    with verifying("the record"):
        replay = Replay(fields["id"], fields["chainId"], fields["organiser"])
        for done, (height, time, raw) in enumerate(fields["transactions"], 1):
            replay.apply(Step(height, time, read_hex(raw)))
            progress(done, len(fields["transactions"]))
        replay.end(fields["height"], fields["time"])  # advances to the block at which the election was read
        board = replay.board().with_electorate(replay.electorate())  # adds how the list of voters has changed
        audit = Audit(board, replay.ballots, lacks=None, steps=replay.steps)  # `lacks` would name skipped checks
        check_board(audit.board)
        if "tally" in fields:
            expect("the tally", fields["tally"], replay.ask("tally"))  # raises unless they are equal
        try:
            fingerprint = _check_proof(fields["proof"], audit, replay, pins) if fields["proof"] else None
            return CheckedRecord(audit, chain=fingerprint)
        except PeerFault as fault:  # the proof's checks are those for a node's answers, so they blame a peer
            raise mismatch(f"the validators' proof is false: {fault}") from None


def _untrusted_modules(proof: dict[str, Any], pins: Pins, given: bytes | None) -> list[str]:
    """Return the custom protocol and ledger modules that an untrusted chain names.

    They must not be imported: an attacker could have sent a Python file of that name along with the record.
    """
    genesis_header = Header.decode(read_hex(proof["genesisHeader"]))
    if genesis_header.hash == given or pins.trusts(genesis_header.hash):
        return []
    rules = verified_rules(genesis_header, proof["genesis"].encode())  # the genesis; raises unless block 0 matches
    return [name for name, built_in in ((rules.protocol, PROTOCOLS), (rules.ledger, LEDGERS)) if name not in built_in]


def _check_proof(proof: dict[str, Any], audit: Audit, replay: Replay, pins: Pins) -> bytes:
    """Return the fingerprint of the chain whose final state has the replayed election."""
    genesis_header, header = (Header.decode(read_hex(proof[name])) for name in ("genesisHeader", "header"))
    rules = verified_rules(genesis_header, proof["genesis"].encode())
    # An unknown chain gets a temporary pin, so it is checked only against its own block 0.
    chain = TrustedChain(pins.find(genesis_header.hash) or Pin(genesis_header.hash), genesis_header, rules)
    chain.follow(Border.decode(read_hex(one)) for one in proof["borders"])  # verifies each border
    # The block on which a validator set starts is already verified, and needs no certificate.
    if all(term.base.hash != header.hash for term in chain.terms.all):
        chain.verify(header, read_hex(proof["certificate"]))
        chain.check_within_term(header)  # its time must lie in its signers' term, which limits abuse of old keys
    ledger = ledger_of(rules)
    # Each query must have the same answer on the chain's proven state as on the replayed state.
    for (path, arguments), trie_nodes in zip(_proven_queries(audit.board), proof["state"], strict=True):
        state = ProvenState(header.state_root, map(read_hex, trie_nodes))
        found = ledger.query(path, arguments, state)
        state.check()  # raises if the query has read a key that `trie_nodes` do not prove
        # `ask` adds the prefix and the first argument, the election's name, by itself.
        expect(f"the answer to {path}", found, replay.ask(path.removeprefix("secret_"), *arguments[1:]))
    return genesis_header.hash

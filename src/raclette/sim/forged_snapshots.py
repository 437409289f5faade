"""Forgeries of an honest snapshot, each of which breaks one rule of spec/network.md.

`checkers/snapshots.py` uses them to test that the verification of snapshots refuses each. A *snapshot* is a file from
which a node starts without the history: a manifest, and database rows with the state, the latest headers, bodies and
receipts, their certificates (quorum signatures), and the borders.
The receiver follows a chain of proof, and the forgeries attack each link: borders prove the validators from genesis on,
their certificate proves the newest (*top*) header, and that proves the state and the older blocks.

A *term* is the period of one validator set. A `Border` proves a change of term: it has the old term's last header, its
certificate, and the new term's `record`. A *reset* is a border that operators impose without a certificate. The state
holds accounts, contracts' code, and *slots*, the entries of contracts' storage.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import ADDRESS_BYTES, Header
from raclette.chain.storage_keys import code_key, is_code, is_slot, slot_key, slots_of, with_root
from raclette.chain.trie.bulk import root_of_state
from raclette.chain.trie.persistent import trie_of_mapping
from raclette.primitives import rlp
from raclette.primitives.hashing import ZERO_HASH
from raclette.primitives.randomness import Random
from raclette.protocols.terms import Border, Terms
from raclette.store.contract import Table
from raclette.store.row_file import Row

Rows = Mapping[bytes, bytes]
# The order in which an `Offer` yields its tables. Borders are in CONSENSUS, keyed by the new term's number.
# The next four tables are keyed by block hash, newest first. An honest snapshot has no META.
TABLE_ORDER = (
    Table.CONSENSUS,
    Table.HEADERS,
    Table.CERTIFICATES,
    Table.BODIES,
    Table.RECEIPTS,
    Table.STATE,
    Table.META,
)


@dataclass(frozen=True)
class Offer:
    """A snapshot in memory. It has a manifest and yields rows, so it can replace the reader of a snapshot's file."""

    manifest: dict[str, Any]
    tables: Mapping[Table, Rows]

    def __iter__(self) -> Iterator[Row]:
        return ((table, key, value) for table in TABLE_ORDER for key, value in self[table].items())

    def __getitem__(self, table: Table) -> Rows:
        return self.tables.get(table, {})

    def put(self, table: Table, key: bytes, value: bytes) -> Offer:
        """Return the offer with a row replaced, or added at the end of its table."""
        return replace(self, tables={**self.tables, table: {**self[table], key: value}})

    def without(self, table: Table, *keys: bytes) -> Offer:
        """Return the offer without these rows."""
        rows = {key: value for key, value in self[table].items() if key not in keys}
        return replace(self, tables={**self.tables, table: rows})

    def with_border(self, border: Border) -> Offer:
        """Return the offer with a border replaced or added."""
        return self.put(Table.CONSENSUS, border.record.number.to_bytes(4), border.encode())


def other_block(header: Header) -> Header:
    """Return a different header at the same height."""
    return replace(header, timestamp=header.timestamp + 1)


def flip_last_bit(data: bytes) -> bytes:
    """Return the bytes with their last bit changed."""
    return data[:-1] + bytes((data[-1] ^ 1,))


class Forger:
    """Maker of forgeries of the snapshot `honest`, which stays unchanged. Those that it has no rows for are skipped.

    `line` is the chain from block 0 to the top block, and `terms` has that chain's validator sets and borders.
    """

    def __init__(self, honest: Offer, line: Sequence[Block], terms: Terms, random: Random) -> None:
        self._honest, self._chain_blocks, self._terms, self._random = honest, line, terms, random
        self._snapshot_header = line[-1].header

    def forgeries(self) -> Iterator[tuple[str, Offer]]:
        """Yield each forgery with a description."""
        honest = self._honest
        yield "an unknown format", replace(honest, manifest=honest.manifest | {"snapshot_format": 2})
        yield "another genesis", replace(honest, manifest=honest.manifest | {"genesis": "0x" + ZERO_HASH.hex()})
        yield "a row of table meta", honest.put(Table.META, b"key", b"value")
        for forge in (
            self._forge_state,
            self._forge_headers,
            self._forge_certificates,
            self._forge_blocks,
            self._forge_borders,
        ):
            yield from forge()

    def _forge_state(self) -> Iterator[tuple[str, Offer]]:
        honest, state = self._honest, self._honest[Table.STATE]
        key = self._random.choice([key for key in sorted(state) if not is_code(key)])
        yield "a changed value in its state", honest.put(Table.STATE, key, flip_last_bit(state[key]))
        yield "an empty value in its state", honest.put(Table.STATE, b"empty", b"")
        yield "a slot without an account", honest.put(Table.STATE, slot_key(b"\xfe" * 20, 1), b"\x01")
        yield "code under another hash", honest.put(Table.STATE, code_key(ZERO_HASH), b"\x01")
        for slot in [key for key in sorted(state) if is_slot(key)][:1]:  # the first slot, if there is one
            yield "a missing slot", honest.without(Table.STATE, slot)
            # A slot's key is a prefix byte, its contract's address, and its key in that contract's storage.
            owner = slot[1 : 1 + ADDRESS_BYTES]
            # An honest account's row has a placeholder for its storage root, which is computed from the slots. With the
            # real root in the row, the state root could match although the slots are missing.
            with_storage_root = honest.put(Table.STATE, owner, with_root(state[owner], self._storage_root(owner)))
            yield (
                "a storage root in place of its slots",
                with_storage_root.without(Table.STATE, *self._slot_keys(owner)),
            )
        # A code's key is a prefix byte and its hash. An account that uses the code ends with that hash.
        if codes := [key for key in state if is_code(key) and any(row.endswith(key[1:]) for row in state.values())]:
            yield "a missing code", honest.without(Table.STATE, codes[0])
            yield "another code", honest.put(Table.STATE, codes[0], flip_last_bit(state[codes[0]]))
        extended = honest.put(Table.STATE, b"more", b"\x01")
        yield "a further key in its state", extended
        # Make the top header match the forged state, and move its rows to its new hash. The certificate is unchanged.
        forged_header = replace(self._snapshot_header, state_root=root_of_state(extended[Table.STATE]))
        tables = {
            table: {
                forged_header.hash if key == self._snapshot_header.hash else key: value for key, value in rows.items()
            }
            for table, rows in extended.tables.items()
        }
        yield (
            "another state and its root",
            replace(honest, tables=tables).put(Table.HEADERS, forged_header.hash, forged_header.encoded),
        )

    def _slot_keys(self, owner: bytes) -> list[bytes]:
        return [key for key in self._honest[Table.STATE] if is_slot(key) and key.startswith(slots_of(owner))]

    def _storage_root(self, owner: bytes) -> bytes:
        state = self._honest[Table.STATE]
        return trie_of_mapping({key[1 + ADDRESS_BYTES :]: state[key] for key in self._slot_keys(owner)}).root_hash

    def _forge_headers(self) -> Iterator[tuple[str, Offer]]:
        honest = self._honest
        # The snapshot's headers, newest first.
        headers = [block.header for block in self._chain_blocks[::-1][: len(honest[Table.HEADERS])]]
        extra_header = self._chain_blocks[headers[-1].number - 1].header  # the parent of the oldest
        yield "no headers", honest.without(Table.HEADERS, *honest[Table.HEADERS])
        yield "too few headers", honest.without(Table.HEADERS, headers[-1].hash)
        yield "too many headers", honest.put(Table.HEADERS, extra_header.hash, extra_header.encoded)
        for header in (headers[-1], self._random.choice(headers)):
            yield f"another header {header.number}", honest.put(Table.HEADERS, header.hash, other_block(header).encoded)

    def _forge_certificates(self) -> Iterator[tuple[str, Offer]]:
        honest, certificates = self._honest, self._honest[Table.CERTIFICATES]
        yield "no certificate of its block", honest.without(Table.CERTIFICATES, self._snapshot_header.hash)
        # Drop the other certificates, so that the added one is not refused merely for exceeding the limit on rows.
        first_only = honest.without(Table.CERTIFICATES, *list(certificates)[1:])
        if len(certificates) > 1:
            yield (
                "a certificate of no block",
                first_only.put(Table.CERTIFICATES, ZERO_HASH, certificates[self._snapshot_header.hash]),
            )
        for other in list(certificates)[1:2]:  # the newest certified block below the top, if there is one
            yield (
                "another block's certificate",
                honest.put(Table.CERTIFICATES, self._snapshot_header.hash, certificates[other]),
            )
        for block in self._chain_blocks:
            if block.hash in certificates:
                forged = self._corrupt_certificate(block.header, certificates[block.hash])
                yield f"a false signature for block {block.number}", honest.put(Table.CERTIFICATES, block.hash, forged)

    def _corrupt_certificate(self, header: Header, certificate: bytes) -> bytes:
        """Flip a bit in one of the certificate's signatures (`claims`)."""
        signature = self._random.choice(self._terms.claims(header, certificate)).signature
        return certificate.replace(signature, flip_last_bit(signature))

    def _forge_blocks(self) -> Iterator[tuple[str, Offer]]:
        honest, keys = self._honest, list(self._honest[Table.BODIES])
        for table in (Table.BODIES, Table.RECEIPTS):
            key = self._random.choice(keys)
            items = Block.decode_body(honest[table][key])  # receipts are an RLP list too
            # Drop the first item, or add one (an empty RLP list) if there is none.
            yield f"changed {table.value}", honest.put(table, key, rlp.encode(list(items[1:] if items else [b"\xc0"])))
            yield f"too few {table.value}", honest.without(table, keys[-1])
        yield "no blocks", honest.without(Table.BODIES, *keys).without(Table.RECEIPTS, *keys)

    def _forge_borders(self) -> Iterator[tuple[str, Offer]]:
        honest, terms = self._honest, self._terms
        yield (
            "a reset that no operator ordered",
            # `successor()` makes a record for the next term. Without a certificate, the border is a reset.
            honest.with_border(Border(self._snapshot_header, terms.current.successor())),
        )
        # Pair each term with the border that ends it; the current term has none.
        for term, border in zip(terms.all, terms.borders, strict=False):
            number = border.record.number
            if not border.is_reset:
                forged = border._replace(certificate=self._corrupt_certificate(border.header, border.certificate))
                yield f"a false signature for border {number}", honest.with_border(forged)
                # Keep the genuine certificate, but hand the next term to one invented validator.
                record = replace(border.record, validators=(ZERO_HASH,), weights=(1,), previous=term.id)
                yield f"other validators in term {number}", honest.with_border(border._replace(record=record))
                yield f"no border {number}", honest.without(Table.CONSENSUS, number.to_bytes(4))

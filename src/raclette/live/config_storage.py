"""The section `[storage]` of `node.toml`: compression, buffers, caches and filters of the database's tables.

A *table* is one RocksDB column family of the node's database, and has its own subsection, such as `[storage.bodies]`.
`Section` is a pydantic model that rejects unknown keys. The descriptions become the operator's reference.
"""

from dataclasses import replace
from typing import Any, Literal

from pydantic import Field, model_validator

from raclette.live.config_coercion import Section
from raclette.primitives.units import MEBIBYTE
from raclette.store.contract import Table
from raclette.store.tables import BLOCK_CACHE_BYTES, TABLE_OPTIONS, Compression, StoreOptions, TableOptions

# A tebibyte.
_CACHE_MIB_MAX = 1_048_576


class TableSection(Section):
    """How one table of the database is stored."""

    compression: Literal["none", "snappy", "lz4", "lz4hc", "bz2", "zstd"] = Field(
        description="Compression of new files; older files stay as they are until the database merges them."
    )
    write_buffer_mib: int = Field(
        ge=1, le=1024, description="Memory that collects writes before they become a file, in MiB."
    )
    cache_mib: int = Field(
        ge=0, le=_CACHE_MIB_MAX, description="Block cache of the table's own, in MiB; 0: it uses the shared one."
    )
    bloom_bits: int = Field(
        ge=0,
        le=100,
        description="Bits per key of the bloom filter, which answers most lookups of absent keys without reading the "
        "disk; 0: no filter.",
    )


def _default_section(table: Table) -> TableSection:
    """Return the store's default settings of a table, in the units of the configuration file."""
    options = TABLE_OPTIONS[table]
    return TableSection.model_validate(
        {
            "compression": options.compression.value,
            "write_buffer_mib": options.write_buffer_bytes // MEBIBYTE,
            "cache_mib": options.cache_bytes // MEBIBYTE,
            "bloom_bits": options.bloom_bits,
        }
    )


def _table(table: Table, description: str) -> Any:
    """Return the pydantic field for a table's subsection. `description` says what the table holds."""
    return Field(default=_default_section(table), description=description)


class StorageSection(Section):
    """The node's RocksDB database.

    Every setting can be changed at any start, also for an existing database, and affects no result.
    [Database](database.md#settings-of-each-table) explains each one.
    """

    cache_mib: int = Field(
        default=BLOCK_CACHE_BYTES // MEBIBYTE,
        ge=1,
        le=_CACHE_MIB_MAX,
        description="Block cache that tables without one of their own share, in MiB.",
    )
    meta: TableSection = _table(Table.META, "chain id, head, last final block")
    headers: TableSection = _table(Table.HEADERS, "block headers")
    bodies: TableSection = _table(Table.BODIES, "transactions of blocks")
    receipts: TableSection = _table(Table.RECEIPTS, "results of transactions")
    canonical: TableSection = _table(Table.CANONICAL, "block hashes by number")
    certificates: TableSection = _table(Table.CERTIFICATES, "proofs that blocks are final")
    state: TableSection = _table(Table.STATE, "accounts and whatever else the ledger keeps")
    trie: TableSection = _table(Table.TRIE, "nodes of the state trie")
    undo: TableSection = _table(Table.UNDO, "earlier states")
    index: TableSection = _table(Table.INDEX, "transactions by hash and by account")
    consensus: TableSection = _table(Table.CONSENSUS, "the protocol's own records, such as votes")
    outbox: TableSection = _table(Table.OUTBOX, "transactions to send again until a block has them")
    peers: TableSection = _table(Table.PEERS, "known peers")
    evidence: TableSection = _table(Table.EVIDENCE, "proofs of misbehaviour")

    @model_validator(mode="before")
    @classmethod
    def _fill_defaults(cls, values: Any) -> Any:
        """Fill omitted keys with each table's own defaults."""
        if not isinstance(values, dict):
            return values
        # Merge each given subsection over its defaults. Any other value passes unchanged, for pydantic to validate.
        defaults = {key: field.default for key, field in cls.model_fields.items() if key in values}
        return {
            key: defaults[key].model_dump() | value
            if isinstance(value, dict) and isinstance(defaults.get(key), TableSection)
            else value
            for key, value in values.items()
        }

    def options(self) -> StoreOptions:
        """Return the store's options."""
        return StoreOptions(
            {table: _options_of(table, getattr(self, table.value)) for table in Table}, self.cache_mib * MEBIBYTE
        )


def _options_of(table: Table, section: TableSection) -> TableOptions:
    return replace(
        TABLE_OPTIONS[table],
        compression=Compression(section.compression),
        write_buffer_bytes=section.write_buffer_mib * MEBIBYTE,
        cache_bytes=section.cache_mib * MEBIBYTE,
        bloom_bits=section.bloom_bits,
    )

"""Parses the list of accounts that may vote in an election. Each row has one address or account name."""

import re
from collections.abc import Iterator

from raclette.primitives.keys import checksum_address, parse_address
from raclette.primitives.spelling import quoted
from raclette.primitives.tables import ItemColumn, Reading, Table, at_line, collect
from raclette.primitives.text import TextError

# Hex with or without 0x, or ICAP ("XE..."). Mistyped addresses match too, so that their rows are refused and not
# mistaken for a header.
_ADDRESS = re.compile(r"(?<!\w)(?:0[xX]\w+|[0-9a-fA-F]{36,}(?!\w)|XE\d\d[0-9A-Z]{30,31}(?!\w))")
ADDRESSES = ItemColumn(
    noun="voter",
    names=("address", "addresses", "wallet", "wallet address", "ethereum address", "eth address", "voter address"),
    vague_names=("account", "accounts", "member", "members", "name", "names", "voter", "voters"),
    is_item=lambda cell: _ADDRESS.search(cell) is not None,
    names_in_a_row=True,
)


def voters_in(text: str) -> Reading[str]:
    """Return the checksummed addresses and the names in a list or table. Raises TextError."""
    if text.lstrip().startswith("[") and text.rstrip().endswith("]"):  # a list in JSON
        text = text.replace("[", " ", 1).rstrip()[:-1]
    table = ADDRESSES.parse(text)
    return collect("voter", _voters(table), table.remarks)


def _voters(table: Table) -> Iterator[tuple[int, str, str]]:
    """Yield (line, key for detecting duplicates, voter) for each row, as `collect` expects."""
    cells = ADDRESSES.cells(table)
    # In a table with several columns, a word among addresses is probably a remark such as "pending". Do not read it as
    # an account name, since anyone could register that name.
    needs_address = table.width > 1 and bool(table.used) and any(ADDRESSES.is_item(cell) for _, cell in cells)
    for row, cell in cells:
        addresses = _ADDRESS.findall(cell)
        if len(addresses) > 1:
            raise TextError(f"{len(addresses)} addresses in one cell; put each voter in a separate row", row.line)
        if addresses:
            with at_line(row.line):
                voter = checksum_address(parse_address(addresses[0]))
        elif needs_address:
            raise TextError(
                f"{quoted(cell)} is not an address; accepted: 0x and 40 digits, as in the other rows", row.line
            )
        elif re.search(r"[\s,;@#]", cell):
            raise TextError(f"{quoted(cell)} is not an account; write an address, or a name of one word", row.line)
        else:
            voter = cell
        yield row.line, voter, voter

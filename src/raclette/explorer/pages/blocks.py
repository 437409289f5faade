"""The block list and the block page."""

from raclette.chain.block import Block
from raclette.explorer.finality_reasons import find_finality_evidence
from raclette.explorer.reader import NotFound, Reader
from raclette.explorer.rendering import PageContent
from raclette.explorer.transaction_rows import outcomes_of, rows_of
from raclette.explorer.validator_changes import term_of, term_starts
from raclette.rpc import committee_texts

BLOCKS_PER_PAGE = 40
TRANSACTIONS_PER_PAGE = 50
# A term is the period of one validator set. This is the most terms shown that begin directly after one block. There
# are several only if operators have reset the validators.
STARTS_MAX = 5


async def show_many(reader: Reader) -> PageContent:
    """List blocks in descending order, starting at the query parameter `newest`."""
    newest = read_number(reader, "newest", reader.view.head.number)
    values = {"blocks": reader.latest_blocks(BLOCKS_PER_PAGE, newest), "newest": newest, "step": BLOCKS_PER_PAGE}
    return PageContent("blocks.html", "Blocks", values)


async def show_one(reader: Reader, name: str) -> PageContent:
    """Show a block's header and transactions."""
    header = reader.find_header(name)
    block = reader.block(header)
    first = read_number(reader, "from", default=0)
    values = {
        "glance": reader.summarise_block(header),
        "header": header,
        "block": block,
        "is_canonical": reader.is_canonical(header),
        "confirmations": reader.view.head.number - header.number,
        "rows": await rows_of(reader, block, first, first + TRANSACTIONS_PER_PAGE),
        "failed": sum(not outcome.succeeded for outcome in await outcomes_of(reader, block)),
        "first": first,
        "step": TRANSACTIONS_PER_PAGE,
        "rival": _rival(reader, block),
        "grounds": find_finality_evidence(reader, header),
        "committee": reader.committees.of_block(header) if reader.is_canonical(header) else None,
        "texts": committee_texts,
        "term": term_of(reader, header),
        "starts": term_starts(reader, STARTS_MAX, above=header),
    }
    return PageContent("block.html", f"Block {header.number:,}", values)


def _rival(reader: Reader, block: Block) -> bytes | None:
    """Return the hash of the canonical block at this height, if it is a different block."""
    other = reader.view.canonical(block.number)
    return None if other is None or other.hash == block.hash else other.hash


def read_number(reader: Reader, name: str, default: int) -> int:
    """Read an integer query parameter. Raises NotFound if it is malformed."""
    text = reader.visit.query.get(name, "")
    if not text:
        return default
    if not (text.isascii() and text.isdecimal() and len(text) < 20):
        raise NotFound(f"The URL parameter {name!r} must be a number, not {text[:40]!r}.")
    return int(text)

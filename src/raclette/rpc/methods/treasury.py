"""`raclette_books`: the accounting records ("books") of a community that issues its own currency.

`rpc.books` computes them. The *treasury* is the part of the ledger that manages the currency and its members.
"""

from functools import cache
from typing import TYPE_CHECKING, Any

from raclette.ledgers import capabilities_of
from raclette.ledgers.traits import TREASURY
from raclette.rpc.errors import server_error
from raclette.rpc.parameter_types import COUNT
from raclette.rpc.table import Context, Finds, MethodTable, Parameter

if TYPE_CHECKING:
    from raclette.rpc.books import Books


def register(table: MethodTable) -> None:
    """Add this file's methods."""

    @cache
    def shared_books() -> Books:
        from raclette.rpc.books import Books  # other chains do not load the treasury

        return Books()

    async def books(context: Context, start: int, end: int, skipped: int) -> dict[str, Any]:
        """Return a community's books from `start` until before `end`, in seconds since 1970, from final blocks.

        While the node reads its blocks, the answer has only `progress`: repeat the call. Then it has `count`, and up to
        1,000 `movements` after the `skipped` ones. The first page also has `members`. Amounts are decimal, in wei.
        `closed` says that a final block is dated at or after the end, so that no figure can change.
        """
        if TREASURY not in capabilities_of(context.view.ledger):
            raise server_error("this chain has no money of its own (no treasury), so it keeps no accounting records")
        return await shared_books().page(context, start, end, skipped)

    table.add(
        "raclette_books",
        Finds.OWN,
        Parameter("start", COUNT, example=1_767_225_600),
        Parameter("end", COUNT, example=1_798_761_600),
        Parameter("skipped", COUNT, 0),
        returns="object",
        example={"block": 16, "closed": True, "count": 1, "members": ["…"], "movements": ["…"]},
    )(books)

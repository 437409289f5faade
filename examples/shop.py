"""A shop whose tills share one stock. It shows how to retry a value, and how to learn that one has lost.

Run it with: python shop.py
"""

import sys

from raclette import Answer, Peer, Record
from raclette.library import History

ATTEMPTS = 3


def in_stock(record: Record, past: History) -> bool:
    """Accept a delivery or a sale with a new id, unless the stock would fall below zero."""
    entry = record.value
    if type(entry["wheels"]) is not int or past.has("id", entry["id"]):
        return False
    return sum(earlier.value["wheels"] for earlier in past) + entry["wheels"] >= 0


def book(till: Peer, entry_id: str, wheels: int) -> Answer:
    """Add an entry, and wait for its block. The id makes a repetition safe: it is stored at most once."""
    for _ in range(ATTEMPTS):
        # If an earlier attempt was mined meanwhile, `add_data` refuses the duplicate, but `outcome` says 1.
        answer = till.outcome(till.add_data({"id": entry_id, "wheels": wheels}, wait=True))
        if answer != 0:
            print(f"{till.name}: {entry_id} is {answer.status}")
            return answer
    sys.exit(f"{till.name}: {entry_id} is still undecided ({answer.reason})")


def main() -> None:
    """Let two tills sell the same wheels while their link is down, and settle it afterwards."""
    with Peer("shop", valid=in_stock) as shop, Peer("market", valid=in_stock) as market:
        market.connect(*shop.address)
        market.wait(book(shop, "delivery 1", 10))

        market.disconnect()
        sale = book(market, "sale 1", -8)
        book(shop, "sale 2", -5)
        book(shop, "sale 3", -5)

        # The shop's branch is longer, and has no wheels left for the market's sale.
        market.connect(*shop.address)
        if market.wait_until(lambda: market.outcome(sale) == -1):
            print("market: sale 1 has lost")

        # A lost value stays lost, also when there is stock again, until its program repeats it.
        market.wait(book(shop, "delivery 2", 10))
        book(market, "sale 1", -8)
        print("wheels left:", sum(record.value["wheels"] for record in market.get_data()))


if __name__ == "__main__":
    main()

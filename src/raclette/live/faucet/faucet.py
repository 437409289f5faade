"""The faucet: pays new users from the operator's account, one request at a time and within limits.

A grant is on disk before its transaction is sent. After a crash, a repeated request resends the same transaction, so no
request is paid twice.
"""

import asyncio
from dataclasses import dataclass
from typing import Any, Protocol

from raclette.chain.ledger import StateReader
from raclette.live.addresses import network_of
from raclette.live.faucet.grants import DAY, REMEMBERED, Grant, GrantBook, request_id
from raclette.live.faucet.payments import make_payer
from raclette.node.view import NodeView
from raclette.primitives.amounts import format_amount
from raclette.primitives.errors import Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.primitives.spelling import id_key
from raclette.primitives.units import ETHER, SECOND
from raclette.store.unique_signer import UniqueSigner

# Longest name of a request: a UUID has 36.
REQUEST_LENGTH_MAX = 64
NETWORK_LENGTH_MAX = 64
# Default daily share of one network, as a multiple of the largest request.
NETWORK_REQUESTS = 5
# Refusals during shutdown, perhaps after the transaction was accepted: the grant stays and is resent on request.
_UNDECIDED = frozenset({"node-failed", "node-stopping"})


@dataclass(frozen=True, slots=True)
class FaucetLimits:
    """Limits in wei, except `network_day_max`, which counts requests. Networks are those of `network_of`."""

    # What one request may ask for.
    request_max: int = 100 * ETHER
    # What one address may have in a month (`grants.REMEMBERED`).
    address_max: int = 100 * ETHER
    # What all may have in a day: the most that a flood of new addresses costs the operator.
    day_max: int = 10_000 * ETHER
    # Requests that one network may make in a day, and what it may have. 0: five times `request_max`, and more while
    # the day's grants are within half of `day_max` and of the balance.
    network_day_max: int = 100
    network_max: int = 0


class FaucetHost(Protocol):
    """What a faucet needs of its process."""

    @property
    def view(self) -> NodeView:
        """The node's read side."""

    def now(self) -> int:
        """Return nanoseconds since 1970."""

    async def submit(self, raw: bytes) -> bytes:
        """Submit a transaction and return its hash. Raises Refused."""


class Faucet:
    """A faucet on the host's event loop; it answers requests one at a time."""

    def __init__(self, host: FaucetHost, key: AccountKey, book: GrantBook, limits: FaucetLimits | None = None) -> None:
        """Open the faucet. Raises ConfigError if the ledger has no payments."""
        self._payer = make_payer(host.view, UniqueSigner(key), book.payments())
        self.limits = limits or FaucetLimits()
        self._host = host
        self._key = key
        self._book = book
        book.bound(host.now())
        self._one_at_a_time = asyncio.Lock()

    @property
    def address(self) -> bytes:
        """The account that pays."""
        return self._key.address

    def info(self) -> dict[str, Any]:
        """Return account, balance and today's remaining limit (wei), JSON-able."""
        given = self._book.given_since(self._host.now() - DAY)
        return {
            "address": checksum_address(self.address),
            "balance": str(self._balance()),
            "request_max": str(self.limits.request_max),
            "left_today": str(max(0, self.limits.day_max - given)),
        }

    async def give(
        self, address: bytes, amount: int, *, name: str = "", request: str = "", client: str = ""
    ) -> dict[str, Any]:
        """Pay `amount` wei to `address`.

        Raises Refused: "faucet-..." or "name-taken". A `name` must be free or belong to the address. A repeated
        `request` (all unnamed ones of an address are the same) is not paid again, and the answer says so. `client` is
        the caller's IP address.
        """
        if amount <= 0:
            raise Refused("faucet-amount", "nothing to give: the amount is 0")
        if len(request) > REQUEST_LENGTH_MAX:
            raise Refused("faucet-request", f"a request's name has at most {REQUEST_LENGTH_MAX} characters")
        async with self._one_at_a_time:
            self._book.forget_before(self._host.now() - REMEMBERED)
            named = request_id(address, request)  # as releases up to 0.22 have stored it
            if self._book.get(named) is None:
                named = request_id(address, id_key(request))
            known = self._book.get(named)
            if known is not None:
                if known.amount != amount:
                    raise Refused(
                        "faucet-repeated",
                        f"{checksum_address(address)} has had {format_amount(known.amount)} from this faucet, "
                        "which pays a request once; accepted: the same amount, or another `request` (raclette_faucet)",
                    )
                return _told(await self._send_again(named, known), known.amount, again=True)
            self._check_name(name, address)
            network = network_of(client[:NETWORK_LENGTH_MAX]) or "unknown"
            self._check_limits(address, amount, network)
            return _told(await self._pay(named, address, amount, network), amount, again=False)

    def _check_name(self, name: str, address: bytes) -> None:
        found = self._query("whois", name) if name else None
        if found is not None and found["address"] != checksum_address(address):
            raise Refused("name-taken", f"the name {name!r} is taken")

    def _check_limits(self, address: bytes, amount: int, network: str) -> None:
        limits, book, day_ago = self.limits, self._book, self._host.now() - DAY
        if amount > limits.request_max:
            most = format_amount(limits.request_max)
            said = f"the faucet gives at most {most} at a time (faucet.request_max)"
            raise Refused("faucet-request-limit", said)
        had = book.given_to(address)
        if had + amount > limits.address_max:
            most = format_amount(limits.address_max)
            said = f"this address has had {format_amount(had)} of at most {most} a month (faucet.address_max)"
            raise Refused("faucet-address-limit", said)
        if book.asked_since(day_ago, network) >= limits.network_day_max:
            said = f"{network} has asked {limits.network_day_max} times today (faucet.network_day_max)"
            raise Refused("faucet-client-limit", said)
        given, share = book.given_since(day_ago), limits.network_max or NETWORK_REQUESTS * limits.request_max
        if book.given_since(day_ago, network) + amount > share and not self._has_room(given, amount):
            said = f"{network} has used its {format_amount(share)} of a day (faucet.network_max); ask again tomorrow"
            raise Refused("faucet-client-limit", said)
        if given + amount > limits.day_max:
            said = "the faucet has reached its daily limit (faucet.day_max); ask again tomorrow"
            raise Refused("faucet-day-limit", said)
        cost = amount + self._payer.fee()
        if cost > self._balance():
            raise Refused("faucet-empty", f"the faucet holds {format_amount(self._balance())}, less than that")

    def _has_room(self, given: int, amount: int) -> bool:
        """Return whether a network may exceed its default share, when `given` wei have been granted in a day."""
        # The balance may still include those grants, so they are not added back to it.
        return not self.limits.network_max and 2 * (given + amount) <= min(self.limits.day_max, self._balance())

    async def _pay(self, named: bytes, address: bytes, amount: int, network: str) -> bytes:
        raw = self._sign(address, amount)
        self._book.keep(named, Grant(self._host.now(), address, amount, network, raw))
        await asyncio.get_running_loop().run_in_executor(None, self._book.sync)
        try:
            return await self._host.submit(raw)
        except Refused as refusal:
            if refusal.reason in _UNDECIDED:
                raise
            self._book.forget(named)
            raise _explained(refusal) from None

    def _sign(self, address: bytes, amount: int) -> bytes:
        try:
            return self._payer.sign(address, amount, self._state())
        except Refused as refusal:
            raise _explained(refusal) from None

    async def _send_again(self, named: bytes, grant: Grant) -> bytes:
        """Resend the grant's transaction unless it is included or pooled; return its hash. Raises Refused."""
        view, transaction_hash = self._host.view, keccak256(grant.raw)
        if view.locate(transaction_hash) is not None or view.pooled(transaction_hash) is not None:
            return transaction_hash
        try:
            return await self._host.submit(grant.raw)
        except Refused as refusal:
            if refusal.reason not in self._payer.overtaken:
                raise
            if view.locate(transaction_hash) is not None:  # a block has come meanwhile, and has it
                return transaction_hash
            oldest = view.canonical(view.first) if view.first else None
            if oldest is not None and grant.at < oldest.timestamp * SECOND + DAY:
                return transaction_hash  # a pruned block may have it; the day allows for wrong clocks
            # The account has paid something else with this nonce or coin: the old transaction can never be executed.
            return await self._pay(named, grant.address, grant.amount, grant.network)

    def _balance(self) -> int:
        balance: int = self._query("balance", self.address)
        return balance

    def _state(self) -> StateReader:
        view = self._host.view
        state = view.state(view.head.hash)
        if state is None:
            raise Refused("faucet-state", "the head's state is not available; try again")
        return state

    def _query(self, path: str, argument: Any) -> Any:
        return self._host.view.ledger.query(path, [argument], self._state())


def _explained(refusal: Refused) -> Refused:
    """Reword a refusal of the faucet's own transaction for the client."""
    if refusal.reason == "insufficient-funds":
        return Refused("faucet-empty", "pending payments use up the faucet's balance")
    return refusal


def _told(transaction_hash: bytes, amount: int, *, again: bool) -> dict[str, Any]:
    return {"hash": "0x" + transaction_hash.hex(), "amount": hex(amount), "again": again}

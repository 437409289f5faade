"""A light client: it answers RPC calls from proofs at one final block, and refuses calls that it cannot prove.

The node is not trusted. `anchor` follows the validator sets from block 0 to a recent block that they have signed.
`call` then fetches Merkle proofs against that block's state root, and runs the query itself on the proven entries.

- Trust starts at a chain's *fingerprint*, the hash of block 0. The wallet stores it in a *pin*, together with the
  chain's `rules`: its genesis without the accounts.
- A *term* is the period of one validator set. Its `base` is the last block of the previous term, or block 0.
- A *border* proves the change from one term to the next. A *reset* is a change without proof, given by the user.
- A *certificate* is a quorum's signatures on a block.
- A *receipt* is a document that proves a transaction to be final, not Ethereum's execution receipt.
"""

import asyncio
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING, Any

from raclette.chain.header import Header
from raclette.chain.ledger import Ledger
from raclette.chain.proofs import ProvenState
from raclette.ledgers import ledger_of, traits_of
from raclette.live.progress_timeout import progress_timeout
from raclette.primitives.errors import ConfigError, DecodeError, Misuse, PeerFault, Refused, UnknownQuery
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import is_like_address
from raclette.primitives.slow_links import SLOWEST_BYTES_PER_SECOND, time_to_carry
from raclette.primitives.text import TextError, decode
from raclette.primitives.units import MEBIBYTE, SECOND
from raclette.protocols.terms import Border
from raclette.rpc import errors
from raclette.rpc.config import RpcLimits
from raclette.rpc.errors import METHOD_NOT_FOUND, SERVER_ERROR
from raclette.rpc.lookup import has_contracts
from raclette.rpc.methods.proofs import GENESIS_PART_BYTES, not_verifiable
from raclette.rpc.parameter_types import CALL
from raclette.rpc.read_only_calls import call_in_python, failure_of
from raclette.rpc.render import hex_data, plain
from raclette.rpc.state_snapshots import StateSnapshot
from raclette.wallet.client import TIMEOUT_S, RpcClient
from raclette.wallet.pins import OtherChain, Pin, Pins
from raclette.wallet.receipts import RECEIPT_BYTES_MAX, FalseReceipt, ProvenTransaction, check_receipt, format_receipt
from raclette.wallet.rpc_errors import FalseAnswer, RpcError, Unreachable, refusing_malformed
from raclette.wallet.trusted_chain import TrustedChain, check_density, read_hex, verified_rules

if TYPE_CHECKING:
    import httpx


# About a million accounts. A wallet takes a larger genesis file from disk.
GENESIS_BYTES_MAX = 128 * MEBIBYTE
# Seconds to wait for a certificate of the node's head, so that an answer includes a payment that was just made.
CATCH_UP_S = 3.0
POLL_S = 0.1  # between two requests while waiting for a certificate
# Seconds to wait for a transaction's certificate.
FINALITY_S = 30.0
# Returns the encoded resets that the user has given for the chain with a fingerprint.
type Resets = Callable[[bytes], Sequence[bytes]]


@contextmanager
def _checking_answer(method: str) -> Iterator[None]:
    """Turn errors from parsing or verifying the node's answer to `method` into FalseAnswer."""
    try:
        with refusing_malformed(method):
            yield
    except PeerFault as fault:
        raise FalseAnswer(method, str(fault)) from None


def _reason_of(error: RpcError) -> Any:
    """Return the `reason` of a node's error, or None."""
    return error.data.get("reason") if isinstance(error.data, dict) else None


class ProvenClient(RpcClient):
    """A light client for the chain `fingerprint`, or for a pinned chain if that is None.

    Call `anchor` first: it sets `chain` and `header`. `call` then answers from the state at `header`.

    The base class supplies `url`, the httpx client `_http` and plain JSON-RPC, which `unverified` exposes.
    `warn` gets notes for the user. Besides ConfigError and Unreachable, methods raise:

    - FalseAnswer if the node's answer is malformed or its proof is wrong, and OtherChain if its chain is not trusted;
    - Refused if no proof is available;
    - RpcError where a node would answer with an error, as for a reverted call.
    """

    chain: TrustedChain  # the rules and the verified terms; `chain.pin` is their form for storage
    header: Header
    # The certificate of `header`, unless that is the current term's base: `anchor` then leaves the value as it was.
    certificate = b""

    def __init__(self, url: str, pins: Pins, fingerprint: bytes | None, warn: Callable[[str], None]) -> None:
        super().__init__(url)
        self._pins, self._fingerprint, self.warn = pins, fingerprint, warn
        self._genesis_file: bytes | None = None
        self._http.headers["accept-encoding"] = "identity"  # a few compressed bytes can expand to gigabytes

    async def unverified(self, method: str, *parameters: Any) -> Any:
        """Call the node, and return its answer without checking any proof."""
        with _checking_answer(method):
            try:
                return await super().call(method, *parameters)
            except RpcError as error:
                if error.code == METHOD_NOT_FOUND:
                    raise Refused("too-old", f"the node at {self.url} sends no proofs: {error}") from None
                raise

    async def anchor(self, resets: Resets = lambda _: (), *, is_recent: bool = True) -> None:
        """Verify the node's last certified block, and set `header` to it.

        1. Check block 0 against the pins, and the genesis file against block 0.
        2. Verify the borders up to the node's current term.
        3. Verify the block's certificate, and store the new borders in the pin.

        With `is_recent`, first wait up to CATCH_UP_S until the node's head has a certificate.
        """
        answer = await self._wait_for_terms(CATCH_UP_S if is_recent else 0)
        with _checking_answer("raclette_terms"):
            genesis_header = Header.decode(read_hex(answer["proof"]["genesisHeader"]))
        # A wallet without pins accepts any chain, so warn below, except for a local test chain that it `trusts`.
        is_first_use = self._fingerprint is None and self._pins.is_empty and not self._pins.trusts(genesis_header.hash)
        pin = self._pins.expect(genesis_header.hash, self._fingerprint, self.url)  # raises for an untrusted chain
        with _checking_answer("raclette_genesis"):
            rules = pin.rules or verified_rules(genesis_header, await self.genesis_file())  # a new pin has none
        pin_with_resets = replace(pin, resets=(*pin.resets, *resets(genesis_header.hash)))
        chain = self.chain = TrustedChain(pin_with_resets, genesis_header, rules)
        with _checking_answer("raclette_borders"):
            if answer["term"] < (known_term := chain.terms.current.number):
                behind = f"the node at {self.url} is in term {answer['term']}, and the wallet knows term {known_term}"
                raise Refused(
                    "node-behind",
                    f"{behind}: let the node catch up, or use another (--rpc). If the operators have restored an "
                    f"earlier backup, delete {self._pins.file(genesis_header.hash)}, and save the chain as trusted "
                    "again with `raclette wallet pin`",
                )
            while (known_term := chain.terms.current.number) < answer["term"]:
                page = (await self.unverified("raclette_borders", known_term))["borders"]
                chain.follow(Border.decode(read_hex(one)) for one in page)  # verifies them, and advances the term
                if chain.terms.current.number == known_term:
                    raise DecodeError("border-missing", f"no proven validator change leads to term {answer['term']}")
        # A block above the term's base needs a certificate. Otherwise use the base, which is already verified.
        with _checking_answer("raclette_terms"):
            header = Header.decode(read_hex(answer["proof"]["recentHeader"]))  # the node's last certified block
            base = chain.terms.current.base
            if header.number > base.number:
                self.certificate = read_hex(answer["proof"]["recentCertificate"])
                chain.verify(header, self.certificate)
                chain.check_within_term(header)  # its time must not precede the term's start
            elif header.hash != base.hash and chain.terms.current.number == answer["term"]:
                # A block other than the base is excused only if a new term began after the node gave `answer`.
                raise DecodeError("header", f"block {header.number} is not of term {answer['term']}")
        self.header = header if header.number > base.number else base
        try:
            self._pins.remember(pin, chain.pin, self.url, is_given=self._fingerprint is not None)
        except OSError as error:
            self.warn(f"the chain and its last term are not remembered: {self._pins.folder}: {error.strerror}")
        if is_first_use:
            self.warn(
                f"first use: the node names chain 0x{pin.fingerprint.hex()}; ask an operator to confirm this hash"
            )

    async def _wait_for_terms(self, seconds: float) -> Any:
        """Poll `raclette_terms` for up to `seconds`, until a certificate covers what was the head at the first poll."""
        deadline = time.monotonic() + seconds
        wanted_height = None
        while True:
            try:
                answer = await self.unverified("raclette_terms")
            except RpcError as error:
                if _reason_of(error) != "no-terms":
                    raise
                # The protocol offers no proofs. Its name comes from the node, so it is cut to 40 characters.
                with _checking_answer("raclette_status"):
                    status = await self.unverified("raclette_status")
                    raise not_verifiable(f"{status['protocol']!s:.40}") from None
            with _checking_answer("raclette_terms"):
                if "genesisHeader" not in answer["proof"]:
                    raise Refused("too-old", f"the node at {self.url} is too old to send proofs: upgrade it")
                if wanted_height is None:
                    wanted_height = answer["proof"]["head"]
                certified = Header.decode(read_hex(answer["proof"]["recentHeader"]))
                if certified.number >= wanted_height or time.monotonic() >= deadline:
                    return answer
            await asyncio.sleep(POLL_S)

    async def genesis_file(self) -> bytes:
        """Return the node's genesis file, unverified. The first call downloads it, in parts of a fixed size."""
        parts: list[bytes] = []
        while self._genesis_file is None:
            offset = GENESIS_PART_BYTES * len(parts)
            try:
                answer = await self.unverified("raclette_genesis", offset)
            except RpcError as error:
                if _reason_of(error) != "no-genesis":
                    raise
                raise Refused(
                    "no-genesis",
                    f"{error}; get the genesis file from the chain's operator, and run `raclette wallet pin --genesis "
                    "FILE`",
                ) from None
            except Unreachable as error:
                raise Unreachable(f"{error}; `raclette wallet pin --genesis FILE` avoids this download") from None
            with _checking_answer("raclette_genesis"):
                if answer["size"] > GENESIS_BYTES_MAX:
                    large = f"the genesis file has {answer['size']:,} bytes, over the limit of {GENESIS_BYTES_MAX:,}"
                    raise Refused(
                        "no-genesis",
                        f"{large}; get the genesis file from the chain's operator, and run `raclette wallet pin "
                        "--genesis FILE`",
                    )
                parts.append(read_hex(answer["data"]))
                if len(parts[-1]) != min(GENESIS_PART_BYTES, answer["size"] - offset):
                    raise DecodeError("genesis", f"{len(parts[-1])} bytes from byte {offset} on")
                if offset + len(parts[-1]) == answer["size"]:
                    self._genesis_file = b"".join(parts)
        return self._genesis_file

    @cached_property
    def ledger(self) -> Ledger:
        """A local instance of the chain's ledger, which runs the queries. Raises ConfigError."""
        return ledger_of(self.chain.rules)

    async def call(self, method: str, *parameters: Any) -> Any:
        """Answer as a node whose head is `header` would. A status or block has only the proven fields."""
        match method, parameters:
            case "raclette_query", (path, arguments):
                try:
                    return plain(await self._query(path, arguments))  # converted to JSON data
                except ConfigError:  # a local problem, not the query's error, although it is a subclass of Misuse
                    raise
                except UnknownQuery as error:
                    raise RpcError(SERVER_ERROR, str(error), {"reason": error.reason}) from None
                except Misuse as error:
                    raise RpcError(SERVER_ERROR, str(error)) from None
            case "eth_getBalance", (address, "latest"):
                balance = await self.call("raclette_query", "balance", [address])
                return hex(balance) if isinstance(balance, int) else balance
            case "eth_call", (fields,):
                return await self._call_contract(fields)
            case "raclette_resolve", (name,):
                return await self._resolve(name)
            case "raclette_status", ():
                rules = self.chain.rules
                offered = traits_of(rules.ledger, rules.ledger_parameters).capabilities
                return {"ledger": rules.ledger, "capabilities": list(offered)}
            case "eth_getBlockByNumber", ("latest", False):
                return {name: hex(getattr(self.header, name)) for name in ("number", "timestamp", "difficulty")}
        raise RpcError(METHOD_NOT_FOUND, f"{method} cannot be verified")

    async def batch(self, calls: Sequence[tuple[str, Sequence[Any]]]) -> list[Any]:
        """Raise RpcError, as a node that takes no batches does."""
        raise RpcError(METHOD_NOT_FOUND, "a batch of requests cannot be verified; send them one by one")

    async def _resolve(self, name: str) -> dict[str, Any] | None:
        """Look up an account in the chain's directory of names. A node also tries its peers' names, which lack proof.

        Returns None for an unlisted address, and raises ConfigError for any other unknown name.
        """
        try:
            entry = await self._query("whois", [name])
        except ConfigError:  # a local problem, as in `call`
            raise
        except Misuse:  # a ledger without account names
            entry = None
        if entry is not None:
            return {"address": entry["address"], "publicKey": entry["public_key"]}
        if is_like_address(name):
            return None
        raise ConfigError(
            f"unknown account {name!r} (searched the wallet and the names registered on the chain, not the peers' "
            "names, which cannot be verified); give the account's address"
        )

    async def _query(self, path: str, arguments: Sequence[Any]) -> Any:
        ledger = self.ledger
        return await self._run_on_proven_state(
            lambda state: ledger.query(path, arguments, state), "raclette_proveQuery", path, arguments
        )

    async def _call_contract(self, fields: dict[str, str]) -> str:
        """Run `eth_call` with the transaction `fields` in a local EVM; return its output in hex."""
        ledger = self.ledger
        if not has_contracts(ledger):
            raise Refused("no-contracts", f"the {ledger.name} ledger has no contracts")

        def run(state: ProvenState) -> str:
            unproven = Refused("block-hash", "this call cannot be verified: it reads the hash of an earlier block")
            snapshot = StateSnapshot(state, lambda _: state.fail(unproven))  # the callback serves BLOCKHASH
            try:
                result = call_in_python(ledger, CALL.read(fields), self.header, snapshot, RpcLimits())
                if result.error is not None:
                    raise failure_of(result)
            except errors.RpcError as error:  # convert the server's error class into the client's
                raise RpcError(error.code, error.message, error.data) from None
            return hex_data(result.output)

        return await self._run_on_proven_state(run, "raclette_proveCall", fields)

    async def _run_on_proven_state[T](self, run: Callable[[ProvenState], T], method: str, *parameters: Any) -> T:
        """Fetch state proofs with `method`, and return the result of `run` on the state that they prove."""
        try:
            parts = await self.unverified(method, *parameters, hex_data(self.header.hash))
        except RpcError as error:  # callers must not mistake this for a proven error, such as a revert
            raise Refused("no-proof", f"not verified: the node sends no proof, and says: {error}") from None
        with _checking_answer(method):
            state = ProvenState(self.header.state_root, map(read_hex, parts))
        try:
            return run(state)
        finally:
            with _checking_answer(method):
                state.check()  # raises if a read was unproven, even if `run` caught that error

    async def _send(self, content: bytes) -> httpx.Response:
        """Send a request. Fail if the answer is too large or arrives too slowly."""
        import httpx

        body = bytearray()
        # The initial allowance includes the upload. Each part that arrives extends it, through `report_progress`.
        seconds = TIMEOUT_S + time_to_carry(len(content)) / SECOND
        request = self._http.stream("POST", self.url, content=content, timeout=self._timeouts_for(content))
        try:
            async with progress_timeout(seconds) as report_progress, request as response:
                async for part in response.aiter_raw():
                    report_progress(len(part))
                    body += part
                    if len(body) > RECEIPT_BYTES_MAX:  # a receipt's limit serves for all answers
                        raise DecodeError("too-large", f"more than {RECEIPT_BYTES_MAX:,} bytes")
        except TimeoutError:
            lag = f"{len(body):,} bytes came, {TIMEOUT_S:g} s late even at {SLOWEST_BYTES_PER_SECOND:,} bytes a second"
            raise Unreachable(
                f"the answer from {self.url} arrives too slowly: {lag}; try again, or use another node (--rpc)"
            ) from None
        check_density(data := bytes(body))  # refuses JSON that would take too much memory to parse
        return httpx.Response(response.status_code, content=data)


async def fetch_receipt(
    client: ProvenClient, wanted: str, resets: Resets = lambda _: ()
) -> tuple[Any, ProvenTransaction]:
    """Return the checked receipt (JSON data) of the transaction whose hash in hex is `wanted`, and what it proves.

    Raises Refused ("not-final") after FINALITY_S, and as the client does.
    """
    await client.anchor(resets, is_recent=False)
    method = "raclette_proveTransaction"
    deadline = time.monotonic() + FINALITY_S
    pin = client.chain.pin
    while True:
        try:
            document = await client.unverified(method, wanted)
            break
        except RpcError as error:
            if _reason_of(error) != "not-final":
                raise
            if time.monotonic() >= deadline:
                raise Refused("not-final", f"no receipt after {FINALITY_S:g} s: {error}; try again later") from None
        await asyncio.sleep(POLL_S)
    # Others need the genesis file to check the receipt. If the node has sent null in its place, add it if it fits.
    # A malformed document is left to `check_receipt`.
    if isinstance(document, dict) and "genesis" in document and document["genesis"] is None:
        with suppress(Refused, TextError):
            with_genesis = document | {"genesis": decode(await client.genesis_file())}
            document = with_genesis if len(format_receipt(with_genesis)) <= RECEIPT_BYTES_MAX else document
        if document["genesis"] is None:
            client.warn(
                "the receipt lacks the genesis file; to check it elsewhere: `raclette wallet pin --genesis FILE`"
            )

    def pin_for(fingerprint: bytes) -> Pin:
        if fingerprint != pin.fingerprint:
            raise OtherChain(f"the receipt is of another chain, 0x{fingerprint.hex()}")
        return pin

    try:
        proven = check_receipt(document, pin_for)
    except (FalseReceipt, OtherChain) as error:
        raise FalseAnswer(method, str(error)) from None
    if keccak256(proven.raw) != read_hex(wanted):
        raise FalseAnswer(method, "it proves another transaction")
    return document, proven

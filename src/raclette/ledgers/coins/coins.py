"""The `coins` ledger: money as unspent transaction outputs (UTXO), each spent once and whole.

As in Bitcoin, an output is an amount and a script, its *lock*; any transaction that satisfies the lock can spend it.
The fee is inputs minus outputs. Each input repeats the amount and lock of the output that it spends. So `decode` can
run the scripts once, without the state, and `admit` (for the mempool) and `execute` (for a block) need not repeat them.

- An *outpoint* identifies an output by transaction hash and index.
- A `Coin` is an `output` with that `hash` and index (`place`).
- A `Spend` is a decoded transaction, kept in `Transaction.detail`. Its `coins` are its inputs. It may carry one request
  (`asks`): to register a name in the *directory*, or to change the validator registry (the *roll*).
- An output's *owner* is the address of a standard lock, or else 20 bytes of the lock's hash. The module `records`
  indexes the unspent outputs by owner, and their sum is that owner's balance.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import Any, assert_never

from raclette.chain.address_index import MET, Mention
from raclette.chain.dict_state import DictState
from raclette.chain.genesis import GAS_LIMIT_DEFAULT, address, quantity
from raclette.chain.ledger import BlockContext, Early, Execution, Standing, StateReader, StateWriter, Transaction
from raclette.chain.ledger_loop import run_in_order
from raclette.chain.receipt import Receipt
from raclette.chain.validator_registry import GAS_PER_ENTRY, genesis_roll
from raclette.ledgers.accounts import check_keys, read_flag
from raclette.ledgers.bank import directory
from raclette.ledgers.coins.execution import BlockExecutor, find_obstacle, genesis_hash
from raclette.ledgers.coins.limits import (
    AMOUNT_MAX,
    GAS_PER_BYTE,
    GAS_PER_OUTPUT,
    GAS_PER_SIGNATURE,
    OUTPUTS_SHOWN_MAX,
)
from raclette.ledgers.coins.records import Unspent, amount_of, read_coins, read_largest, read_output, read_total
from raclette.ledgers.coins.script import lock_to, owner_of
from raclette.ledgers.coins.transaction import (
    INDEX_BYTES,
    OUTPOINT_BYTES,
    Coin,
    Output,
    RollChange,
    Spend,
    decode_spend,
)
from raclette.ledgers.permissions import PERMISSIONS
from raclette.primitives.errors import ConfigError, DecodeError, Misuse, Refused, UnknownQuery
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import ADDRESS_BYTES, checksum_address, parse_address
from raclette.primitives.spelling import parse_hex, quoted

# Recommended parameters of a new genesis.
RECOMMENDED_PARAMETERS: Mapping[str, Any] = MappingProxyType({"names": True, "indexBySize": True})
_PARAMETERS = ("names", "indexBySize", "rollByStake")  # `Coins.__init__` unpacks them in this order
_ACCOUNT_KEYS = ("balance", "name", "publicKey", "node")  # the keys allowed in an entry of genesis `alloc`


class Coins:
    """UTXO ledger with scripts, fees and a coinbase output. Implements `chain.ledger.Ledger`."""

    name = "coins"

    def __init__(
        self,
        chain_id: int,
        *,
        base_fee: int = 0,
        gas_limit: int = GAS_LIMIT_DEFAULT,
        parameters: Mapping[str, Any] | None = None,
    ) -> None:
        """Take `base_fee` (per gas), `gas_limit` (per block) and `parameters` from genesis. Raises ConfigError.

        All parameters default to false. `names` lets owners publish a name. `indexBySize` makes a payment's cost
        independent of how many outputs its parties have (`records`). With `rollByStake`, a new entry in a full
        validator registry displaces the one with the least stake (`chain.validator_registry`).
        """
        parameters = parameters or {}
        if PERMISSIONS in parameters:
            raise ConfigError(
                f"config.ledger.{PERMISSIONS}: the coins ledger cannot have permissions, since its transactions have "
                "no senders; use another ledger, or set network.allow in each node.toml to restrict connections"
            )
        check_keys(parameters, _PARAMETERS, "config.ledger")
        self._names, self._by_size, self._roll_by_stake = (read_flag(parameters, name) for name in _PARAMETERS)
        self.chain_id = chain_id
        self.base_fee = base_fee
        self.gas_limit = gas_limit

    def genesis(self, alloc: Mapping[str, Any]) -> dict[bytes, bytes]:
        """Build the state from `alloc`: each balance is one output, locked to its address. Raises ConfigError."""
        state: dict[bytes, bytes] = {}
        seen: set[bytes] = set()
        coins: list[Coin] = []
        for text, entry in sorted(alloc.items()):
            path = f"alloc.{text}"
            owner = address(text, path)
            if owner in seen:
                raise ConfigError(f"{path}: duplicate address in alloc")
            seen.add(owner)
            balance = _parse_balance(entry, path)
            if balance:
                # The balance is output 0 of a pseudo transaction. `lock_to` gives a script that needs the owner's
                # signature.
                coins.append(Coin(genesis_hash(owner), 0, Output(balance, lock_to(owner))))
            directory.publish_genesis(owner, entry, path, state)  # adds the name and public key, if any, to `state`
        if sum(coin.output.amount for coin in coins) > AMOUNT_MAX:
            raise ConfigError(f"the balances in alloc add up to more than {AMOUNT_MAX}; lower them")
        writer = DictState(state)
        unspent = Unspent(writer, by_size=self._by_size)
        for coin in coins:
            unspent.add(coin)
        unspent.write()  # puts the outputs and their owners' indexes into `writer`
        return writer.entries | genesis_roll(alloc)  # the roll lists the accounts that have a "node"

    def decode(self, raw: bytes) -> Transaction:
        """Decode, run the scripts and all other stateless checks. Raises only Refused.

        `sender` is the owner of the first input, and `conflicts` are the spent outpoints, by which the mempool detects
        double spends.
        """
        try:
            spend = decode_spend(raw, self.chain_id, names=self._names)
        except DecodeError as error:
            raise Refused(error.reason, str(error)) from None
        gas = gas_of(len(raw), spend)
        if gas > self.gas_limit:
            raise Refused("gas-limit", f"exceeds block gas limit: gas {gas}, limit {self.gas_limit}")
        outpoints = tuple(coin.outpoint for coin in spend.coins)
        return Transaction(
            raw,
            keccak256(raw),
            spend.owner,
            nonce=None,
            fee=spend.fee // gas,  # per gas, by which the mempool ranks
            gas=gas,
            conflicts=outpoints,
            detail=spend,
        )

    def mentions(self, transaction: Transaction, receipt: Receipt) -> Iterable[Mention]:
        """Yield the owners of all inputs and outputs as involved addresses (`MET`), for the explorer's index."""
        spend: Spend = transaction.detail
        for output in (*(coin.output for coin in spend.coins), *spend.outputs):
            if output.amount:  # an output of amount 0 is a request, which pays nobody
                yield Mention(MET, owner_of(output.lock))

    def admit(self, transaction: Transaction, state: StateReader) -> Standing:
        """Check the fee, and that each input matches an unspent output. Raises Refused, or Early for missing outputs.

        `Early` lists the hashes of the transactions that would create the missing outputs. While those are pending, the
        mempool holds this one until a block contains them. So a payment that spends another's change is not lost when a
        reorganisation returns both to the mempool.
        """
        spend: Spend = transaction.detail
        obstacle = find_obstacle(spend, state, self.base_fee, transaction.gas)  # (reason code, message), or None
        if obstacle is not None:
            missing = dict.fromkeys(coin.hash for coin in spend.coins if read_output(coin.outpoint, state) is None)
            raise Early(*obstacle, tuple(missing)) if missing else Refused(*obstacle)
        # There is no nonce. The sum of the inputs (`spent`) is both the sender's funds and the transaction's cost.
        return Standing(next_nonce=None, funds=spend.spent, cost=spend.spent)

    def check_after(self, transaction: Transaction, earlier: Sequence[Transaction], state: StateReader) -> None:
        """Raise Refused if the transaction stays invalid after `earlier`, the pending ones for which it waits."""
        spend: Spend = transaction.detail
        outputs_by_hash = {parent.hash: parent.detail.outputs for parent in earlier}
        # An input that an `earlier` transaction creates is valid; the others must be in the state. `[coin.place :][:1]`
        # holds the output that the input names, or nothing if its index is out of range.
        unmatched = tuple(
            coin for coin in spend.coins if coin.output not in outputs_by_hash.get(coin.hash, ())[coin.place :][:1]
        )
        # `fee` is a stored field, so leaving out inputs does not affect the check of the fee.
        obstacle = find_obstacle(spend._replace(coins=unmatched), state, self.base_fee, transaction.gas)
        if obstacle is not None:
            raise Refused(*obstacle)

    def execute(
        self, context: BlockContext, transactions: Iterable[Transaction], state: StateWriter, *, strict: bool
    ) -> Execution:
        """Execute in order and create the coinbase. With `strict`, raise InvalidBlock before anything is written.

        The coinbase is the output that pays fees and reward. `strict` means validating a block; without it, invalid
        transactions are left out.
        """
        executor = BlockExecutor(context, state, by_size=self._by_size, roll_by_stake=self._roll_by_stake)
        result = run_in_order(context, transactions, executor.attempt, strict=strict)
        executor.finish()
        return result

    def supply(self, entries: Iterable[tuple[bytes, bytes]]) -> int:
        """Return the sum of all unspent outputs among the state's (key, value) `entries`."""
        return sum(amount_of(key, value) for key, value in entries)

    def stake(self, account: bytes, state: StateReader) -> int:
        """Return the sum of the account's unspent outputs."""
        return read_total(account, state)

    def query(self, path: str, arguments: Sequence[Any], state: StateReader) -> Any:
        """Answer a query about an address (20 bytes or text), unless noted otherwise. Raises Misuse.

        - "balance": the sum of its unspent outputs.
        - "outputs": up to 1,000 of them (see `_coin_json`) by outpoint; optionally, after the outpoint in argument 2.
        - "largest": up to 1,000 of them, largest first; optionally, of at least the amount in argument 2.
        - "output", about an outpoint (36 bytes or 0x text): that output, or None unless it is unspent.
        - "public_key": the key that it has published in the directory, or None.
        - "account": its balance, name and public key, in the form of the `bank` ledger; the nonce is None.
        - "whois", about a name: its address and public key, or None.
        """
        if path not in _QUERIES:
            raise UnknownQuery(f"the coins ledger has no query {path!r}; accepted: {', '.join(_QUERIES)}")
        handler, arguments_max = _QUERIES[path]
        if not 1 <= len(arguments) <= arguments_max:
            raise Misuse(
                f"query {path!r} takes {'one argument' if arguments_max == 1 else '1 or 2 arguments'}, "
                f"not {len(arguments)}"
            )
        return handler(arguments, state)


def cautions(parameters: Mapping[str, Any]) -> Iterator[str]:
    """Yield a warning for each risk of these genesis parameters."""
    if not parameters.get("indexBySize"):
        yield (
            "indexBySize false: thousands of tiny outputs to one owner make each later payment to it slow and large; "
            "to be safe, create a new chain with indexBySize set to true"
        )


def gas_of(size: int, spend: Spend) -> int:
    """Return the gas of a transaction of `size` bytes; it does not depend on the state."""
    gas = GAS_PER_BYTE * size + GAS_PER_SIGNATURE * spend.signatures + GAS_PER_OUTPUT * len(spend.outputs)
    match spend.asks:
        case None:
            return gas
        case RollChange():
            return gas + GAS_PER_ENTRY
        case directory.Entry():
            return gas + directory.GAS_PER_REGISTRATION
        case _:
            assert_never(spend.asks)


def _parse_balance(entry: Any, path: str) -> int:
    if not isinstance(entry, Mapping):
        raise ConfigError(f'{path} is {entry!r}; accepted: an object like {{"balance": "1000"}}')
    for key in entry:
        if key not in _ACCOUNT_KEYS:
            raise ConfigError(f"{path}.{key} is unknown; accepted: {', '.join(_ACCOUNT_KEYS)}")
    return quantity(entry.get("balance", 0), f"{path}.balance", high=AMOUNT_MAX)


def _bytes_argument(argument: Any, size: int, what: str) -> bytes:
    """Parse a query argument (bytes or hex text) of `size` bytes; `what` names it in errors. Raises Misuse."""
    data = argument
    if isinstance(argument, str):
        try:
            data = parse_address(argument) if size == ADDRESS_BYTES else parse_hex(argument)
        except (ValueError, DecodeError) as error:
            raise Misuse(f"{what}: {error}") from None
    if not isinstance(data, bytes) or len(data) != size:
        raise Misuse(f"{what} must be {size} bytes or hex text, not {quoted(argument)}")
    return data


def _coin_json(coin: Coin) -> dict[str, Any]:
    return {
        "outpoint": "0x" + coin.outpoint.hex(),
        "hash": "0x" + coin.hash.hex(),
        "index": coin.place,
        "amount": coin.output.amount,
        "lock": "0x" + coin.output.lock.hex(),
        "owner": checksum_address(owner_of(coin.output.lock)),
    }


def _query_balance(arguments: Sequence[Any], state: StateReader) -> int:
    return read_total(_bytes_argument(arguments[0], ADDRESS_BYTES, "an address"), state)


def _query_outputs(arguments: Sequence[Any], state: StateReader) -> list[dict[str, Any]]:
    owner = _bytes_argument(arguments[0], ADDRESS_BYTES, "an address")
    after = _bytes_argument(arguments[1], OUTPOINT_BYTES, "an outpoint") if len(arguments) > 1 else b""
    page: list[dict[str, Any]] = []
    for coin in read_coins(owner, state, after):
        page.append(_coin_json(coin))
        if len(page) == OUTPUTS_SHOWN_MAX:
            break
    return page


def _query_largest(arguments: Sequence[Any], state: StateReader) -> list[dict[str, Any]]:
    owner = _bytes_argument(arguments[0], ADDRESS_BYTES, "an address")
    amount_min = arguments[1] if len(arguments) > 1 else 1
    if isinstance(amount_min, str):
        try:
            amount_min = int(amount_min, 16 if amount_min[:2] == "0x" else 10)
        except ValueError:
            raise Misuse(f"the minimum amount must be an integer, not {quoted(amount_min)}") from None
    if not isinstance(amount_min, int) or amount_min < 0:
        raise Misuse(f"the minimum amount must be an integer of at least 0, not {amount_min!r:.60}")
    return [_coin_json(coin) for coin in read_largest(owner, state, OUTPUTS_SHOWN_MAX, amount_min)]


def _query_output(arguments: Sequence[Any], state: StateReader) -> dict[str, Any] | None:
    outpoint = _bytes_argument(arguments[0], OUTPOINT_BYTES, "an outpoint")
    output = read_output(outpoint, state)
    if output is None:
        return None
    return _coin_json(Coin(outpoint[:-INDEX_BYTES], int.from_bytes(outpoint[-INDEX_BYTES:]), output))


def _query_public_key(arguments: Sequence[Any], state: StateReader) -> str | None:
    entry = directory.read_entry(_bytes_argument(arguments[0], ADDRESS_BYTES, "an address"), state)
    return None if entry is None else "0x" + entry.public_key.hex()


def _query_account(arguments: Sequence[Any], state: StateReader) -> dict[str, Any]:
    owner = _bytes_argument(arguments[0], ADDRESS_BYTES, "an address")
    entry = directory.read_entry(owner, state)
    return {
        "balance": read_total(owner, state),
        "nonce": None,
        "name": None if entry is None else entry.name,
        "public_key": _query_public_key([owner], state),
    }


def _query_whois(arguments: Sequence[Any], state: StateReader) -> dict[str, Any] | None:
    name = arguments[0]
    if not isinstance(name, str):
        raise Misuse(f"a name must be text, not {name!r:.60}")
    owner = directory.read_owner(name, state)
    if owner is None:
        return None
    return {"address": checksum_address(owner), "name": name, "public_key": _query_public_key([owner], state)}


# Query name -> (handler, maximum number of arguments).
_QUERIES: Mapping[str, tuple[Callable[[Sequence[Any], StateReader], Any], int]] = {
    "balance": (_query_balance, 1),
    "outputs": (_query_outputs, 2),
    "largest": (_query_largest, 2),
    "output": (_query_output, 1),
    "account": (_query_account, 1),
    "public_key": (_query_public_key, 1),
    "whois": (_query_whois, 1),
}

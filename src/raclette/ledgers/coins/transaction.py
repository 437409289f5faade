"""Transaction format of the UTXO ledger `coins`: encoding, signing and stateless validation.

    0x55 | RLP [chain id, [input, ...], [output, ...]]
    input  = [hash of the transaction that made the spent output, index, amount, locking script, unlocking script]
    output = [amount, locking script]

A transaction spends whole outputs of earlier ones (*coins*) and creates new outputs. A coin's locking script (`lock`)
names the addresses that must sign to spend it, and the input's unlocking script (`unlock`) supplies their signatures.
A script has two operations: `DATA` pushes bytes on a stack, and `CHECK_SIG` verifies a signature. A coin's *owner* is
the address in a standard one-key lock; for any other lock it is 20 bytes of the script's hash.

The fee is inputs minus outputs. An input repeats the amount and locking script of the output it spends (about 30 bytes;
BIP-341 signs the same for hardware wallets). Scripts, signatures, sums and fee are therefore checked once, without a
state, and block execution does no cryptography: it only compares inputs with the unspent outputs.

A signature covers `sighash`: chain id, all inputs without unlocking scripts, all outputs, and the index of its input.
It is valid for one chain, one transaction and one input. Encodings are unique (see `script`), so only the signers can
change a transaction's hash.

One output may be a *request*, made for the owner of the first input. It has amount zero and creates no coin. Its script
only pushes data, beginning with a fixed address that tells the kind:

- `ROLL_ADDRESS`, a node id, the node's signature: add the owner's node to the validator registry (the *roll*).
- `ROLL_ADDRESS` alone: remove the owner's node.
- `DIRECTORY_ADDRESS`, the owner's public key, a name: register both in the directory of names. This needs the genesis
  parameter `names`.

`sign_spend` builds a transaction, and `decode_spend` checks one. DecodeError means malformed RLP or fields, and Refused
a broken rule of the ledger; both take a reason code and a message.

Source of the idea: Nakamoto, "Bitcoin: A Peer-to-Peer Electronic Cash System" (2008), sections 2 and 9.
"""

from collections.abc import Sequence
from typing import NamedTuple

from raclette.chain.validator_registry import ROLL_ADDRESS, parse_entry
from raclette.ledgers.bank import directory
from raclette.ledgers.coins.limits import (
    AMOUNT_MAX,
    INPUTS_MAX,
    OUTPUTS_MAX,
    SIGNATURES_MAX,
    TRANSACTION_BYTES_MAX,
)
from raclette.ledgers.coins.script import DATA, operations, owner_of, push, run, signatures_of_lock, unlock_with
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, Misuse, Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import COMPRESSED_KEY_BYTES, AccountKey
from raclette.primitives.rlp import Encodable, Item, as_bytes, as_list, bytes_to_int, int_to_bytes

# The transaction's first byte, its type under EIP-2718: ASCII "U" for unspent. Ethereum itself uses the types 0 to 4.
TRANSACTION_TYPE = 0x55
INDEX_BYTES = 4  # of an input's or output's position in its transaction
OUTPOINT_BYTES = 32 + INDEX_BYTES  # a transaction's hash and an output's position
_DOMAIN = b"raclette/coins"  # separates the signed digests from those of other messages
# The beginnings of the scripts of the two kinds of request.
_ROLL_PUSH = push(ROLL_ADDRESS)
_NAME_PUSH = push(directory.DIRECTORY_ADDRESS)


class Output(NamedTuple):
    """An `amount` in the smallest unit, and its locking script."""

    amount: int
    lock: bytes


class Coin(NamedTuple):
    """An output, with the `hash` of the transaction that created it and its index (`place`) among the outputs there."""

    hash: bytes
    place: int
    output: Output

    @property
    def outpoint(self) -> bytes:
        """Identifier of the output: 36 bytes."""
        return self.hash + self.place.to_bytes(INDEX_BYTES)


class RollChange(NamedTuple):
    """Request to add `node_id` to the validator registry; None removes the owner's node."""

    node_id: bytes | None


# A request that accompanies a payment.
Request = RollChange | directory.Entry


class Spend(NamedTuple):
    """A transaction that has passed `decode_spend`. The ledger-independent `Transaction` carries it as `detail`.

    `coins` are the inputs and `unlocks` their unlocking scripts. `signatures` is the number of verified signatures,
    `fee` the whole fee (not per gas), and `asks` the request that an output carries, if any.
    """

    coins: tuple[Coin, ...]
    unlocks: tuple[bytes, ...]
    outputs: tuple[Output, ...]
    signatures: int
    fee: int
    asks: Request | None

    @property
    def owner(self) -> bytes:
        """Owner of the first input."""
        return owner_of(self.coins[0].output.lock)

    @property
    def spent(self) -> int:
        """Sum of the inputs."""
        return sum(coin.output.amount for coin in self.coins)


def decode_spend(raw: bytes, chain_id: int, *, names: bool = False) -> Spend:
    """Decode a transaction, and check all that needs no state. Raises Refused, DecodeError.

    `names` is the genesis parameter that allows name requests. The costly signatures are verified last.
    """
    if len(raw) > TRANSACTION_BYTES_MAX:
        raise Refused("oversized", f"oversized data: transaction size {len(raw)}, limit {TRANSACTION_BYTES_MAX}")
    if raw[:1] != bytes((TRANSACTION_TYPE,)):
        raise Refused(
            "type-not-supported", f"transaction type not supported: the coins ledger needs type {TRANSACTION_TYPE:#x}"
        )
    chain_id_item, inputs, outputs = rlp.decode_list(raw[1:], 3)
    signed_chain_id = bytes_to_int(chain_id_item, size_max=8)
    if signed_chain_id != chain_id:
        raise Refused("wrong-chain", f"invalid chain id: have {signed_chain_id} want {chain_id}")
    output_items = _bounded_list(outputs, OUTPUTS_MAX, "output")
    created = tuple(_parse_output(*_byte_fields(item, count=2)) for item in output_items)
    input_items = _bounded_list(inputs, INPUTS_MAX, "input")
    consumed = [_parse_input(*_byte_fields(item, count=5)) for item in input_items]
    coins = tuple(coin for coin, _ in consumed)
    unlocks = tuple(unlock for _, unlock in consumed)
    _require_distinct(coins)
    fee = _fee(coins, created)
    request = _check_outputs_and_find_request(
        created, chain_id, owner=owner_of(coins[0].output.lock), allows_names=names
    )
    signatures_needed = sum(signatures_of_lock(coin.output.lock) for coin in coins)
    if signatures_needed > SIGNATURES_MAX:
        raise Refused(
            "too-many-signatures",
            f"the transaction has {signatures_needed} signatures to check, but the limit is {SIGNATURES_MAX}; "
            "spend fewer coins at once",
        )
    body = body_hash(chain_id, coins, created)
    # `run` executes an input's two scripts, raises Refused if they fail, and returns how many signatures it verified.
    signatures = sum(
        run(unlock, coin.output.lock, sighash(body, index)) for index, (coin, unlock) in enumerate(consumed)
    )
    return Spend(coins, unlocks, created, signatures, fee, request)


def body_hash(chain_id: int, coins: Sequence[Coin], outputs: Sequence[Output]) -> bytes:
    """Hash the part of a transaction that every signature covers."""
    input_fields = [[coin.hash, int_to_bytes(coin.place), *_output_fields(coin.output)] for coin in coins]
    output_fields = [_output_fields(output) for output in outputs]
    return keccak256(_DOMAIN + rlp.encode([int_to_bytes(chain_id), input_fields, output_fields]))


def sighash(body: bytes, index: int) -> bytes:
    """Return the digest that the signatures of input `index` cover; `body` comes from `body_hash`."""
    return keccak256(_DOMAIN + body + index.to_bytes(INDEX_BYTES))


def encode_spend(chain_id: int, coins: Sequence[Coin], unlocks: Sequence[bytes], outputs: Sequence[Output]) -> bytes:
    """Encode a transaction without validating it."""
    inputs: list[Encodable] = [
        [coin.hash, int_to_bytes(coin.place), *_output_fields(coin.output), unlock]
        for coin, unlock in zip(coins, unlocks, strict=True)
    ]
    output_fields = [_output_fields(output) for output in outputs]
    return bytes((TRANSACTION_TYPE,)) + rlp.encode([int_to_bytes(chain_id), inputs, output_fields])


def sign_spend(
    chain_id: int, coins: Sequence[Coin], outputs: Sequence[Output], keys: Sequence[Sequence[AccountKey]]
) -> bytes:
    """Sign a transaction that spends `coins`. Raises Misuse for invalid amounts.

    `keys[n]` holds the keys that sign for `coins[n]`, in the order of the addresses in that coin's locking script.
    """
    for output in outputs:
        if not 0 <= output.amount <= AMOUNT_MAX:
            raise Misuse(f"an amount must be from 0 to {AMOUNT_MAX}, not {output.amount}")
    body = body_hash(chain_id, coins, outputs)
    unlocks = []
    for index, signers in enumerate(keys):
        digest = sighash(body, index)
        unlocks.append(unlock_with(*(key.sign_compact(digest) for key in signers)))
    return encode_spend(chain_id, coins, unlocks, outputs)


def roll_output(data: bytes) -> Output:
    """Return a request to change the validator registry.

    To join, `data` is the node id (32 bytes) followed by the node's signature. To leave, it is empty.
    """
    return Output(0, _ROLL_PUSH + (push(data[:32]) + push(data[32:]) if data else b""))


def name_output(name: str, public_key: bytes) -> Output:
    """Return an output that registers a name. Raises Refused for an invalid name."""
    return Output(0, _NAME_PUSH + push(public_key) + push(directory.check_name(name.encode())))


def coins_made(raw_hash: bytes, outputs: Sequence[Output]) -> list[Coin]:
    """Return the coins that the transaction with this hash creates. A request, which has amount 0, creates none."""
    return [Coin(raw_hash, index, output) for index, output in enumerate(outputs) if output.amount]


def _output_fields(output: Output) -> list[bytes]:
    return [int_to_bytes(output.amount), output.lock]


def _bounded_list(item: Item, count_max: int, what: str) -> list[Item]:
    items = as_list(item)
    if not 0 < len(items) <= count_max:
        raise Refused(f"{what}-count", f"a transaction with {len(items)} {what}s; accepted are 1 to {count_max}")
    return items


def _byte_fields(item: Item, count: int) -> list[bytes]:
    items = as_list(item)
    if len(items) != count:
        raise DecodeError("rlp-count", f"{len(items)} items, expected {count}")
    return [as_bytes(field) for field in items]


def _parse_output(amount: bytes, lock: bytes) -> Output:
    value = bytes_to_int(amount)
    if value > AMOUNT_MAX:
        # RLP integers are unsigned, so a negative amount in two's complement arrives here as a huge one.
        raise Refused("amount-overflow", f"an amount of {value} is too large; the limit is {AMOUNT_MAX}")
    return Output(value, lock)


def _parse_input(creating_hash: bytes, index: bytes, amount: bytes, lock: bytes, unlock: bytes) -> tuple[Coin, bytes]:
    """Return the spent coin, as the input describes it, and the unlocking script."""
    coin = Coin(as_bytes(creating_hash, 32), bytes_to_int(index, size_max=INDEX_BYTES), _parse_output(amount, lock))
    if not coin.output.amount:
        raise Refused("amount-zero", "an input has the amount 0; it must be at least 1")
    return coin, unlock


def _require_distinct(coins: Sequence[Coin]) -> None:
    if len({coin.outpoint for coin in coins}) < len(coins):
        raise Refused("repeated-input", "an output is spent twice in one transaction")


def _fee(coins: Sequence[Coin], outputs: Sequence[Output]) -> int:
    """Return inputs minus outputs. Raises Refused if a sum is too large or the fee would be negative."""
    input_sum = sum(coin.output.amount for coin in coins)
    output_sum = sum(output.amount for output in outputs)
    for what, total in (("inputs", input_sum), ("outputs", output_sum)):
        if total > AMOUNT_MAX:
            raise Refused("amount-overflow", f"the {what} add up to {total}, but the limit is {AMOUNT_MAX}")
    if output_sum > input_sum:
        raise Refused("outputs-exceed-inputs", f"the outputs total {output_sum}, but the inputs only {input_sum}")
    return input_sum - output_sum


def _check_outputs_and_find_request(
    outputs: Sequence[Output], chain_id: int, owner: bytes, allows_names: bool
) -> Request | None:
    """Require spendable locks and positive amounts, except for one request output; return that request."""
    request_prefixes = (_ROLL_PUSH, _NAME_PUSH) if allows_names else (_ROLL_PUSH,)
    request: Request | None = None
    for index, output in enumerate(outputs):
        if output.amount:
            signatures_of_lock(output.lock)  # called only to raise Refused for a malformed or unspendable lock
        elif not output.lock.startswith(request_prefixes):
            raise Refused("amount-zero", f"output {index} has the amount 0; a payment must be at least 1")
        elif request is not None:  # a second request of either kind
            raise Refused("bad-roll-entry", "a transaction can change only one name or validator entry")
        elif output.lock.startswith(_ROLL_PUSH):
            request = _parse_roll_request(output.lock, chain_id, owner)
        else:
            request = _parse_name_request(output.lock, owner)
    return request


def _parse_name_request(script: bytes, owner: bytes) -> directory.Entry:
    """Parse a script that pushes three items: the directory's address, a public key and a name."""
    steps = list(operations(script))
    if any(step.opcode != DATA for step in steps) or len(steps) != 3 or len(steps[1].item) != COMPRESSED_KEY_BYTES:
        raise Refused(
            "bad-registration", "the script must push the directory's address, a 33-byte public key and a name"
        )
    _, public_key, name = steps
    return directory.parse_registration(public_key.item + name.item, owner)


def _parse_roll_request(script: bytes, chain_id: int, owner: bytes) -> RollChange:
    """Parse a script that pushes the registry's address and, to join, a node id and the node's signature."""
    steps = list(operations(script))
    if any(step.opcode != DATA for step in steps) or len(steps) not in (1, 3):
        raise Refused(
            "bad-roll-entry",
            "the script must push the validator registry's address and, to join, a node id and its signature",
        )
    if len(steps) == 3 and len(steps[1].item) != 32:
        raise Refused("bad-roll-entry", "the node id for the validator registry must have 32 bytes")
    # `parse_entry` verifies the node's signature and returns its id, or None if only the address was pushed.
    return RollChange(parse_entry(b"".join(step.item for step in steps[1:]), chain_id, owner))

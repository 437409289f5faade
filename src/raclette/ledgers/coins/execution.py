"""Block execution for `coins`: match inputs with unspent outputs, create the new outputs and the coinbase.

The *coinbase* pays a block's fees and reward to its beneficiary. Its outpoint is a hash of height and beneficiary, so
it is unique within a branch. Unlike in Bitcoin it can be spent in the next block. A reorganisation also removes the
payments made from it, so recipients should wait for finality, as for any payment.
"""

from typing import assert_never

from raclette.chain.ledger import BlockContext, StateReader, StateWriter, Transaction
from raclette.chain.validator_registry import ValidatorRegistry, read_roll
from raclette.ledgers.bank import directory
from raclette.ledgers.coins.records import Unspent, read_output, read_total
from raclette.ledgers.coins.script import lock_to
from raclette.ledgers.coins.transaction import Coin, Output, RollChange, Spend, coins_made
from raclette.primitives.hashing import keccak256


def coinbase_hash(number: int, beneficiary: bytes) -> bytes:
    """Return the pseudo transaction hash of a block's coinbase (output 0)."""
    return keccak256(b"raclette/coins/block" + number.to_bytes(8) + beneficiary)


def genesis_hash(owner: bytes) -> bytes:
    """Return the pseudo transaction hash of `owner`'s genesis balance (output 0)."""
    return keccak256(b"raclette/coins/genesis" + owner)


def find_obstacle(spend: Spend, state: StateReader | Unspent, base_fee: int, gas: int) -> tuple[str, str] | None:
    """Return (reason code, message) if the transaction cannot be executed now, else None."""
    if spend.fee < base_fee * gas:
        return "fee-below-base", f"the fee {spend.fee} is less than {base_fee} for each of {gas} gas"
    for coin in spend.coins:
        found = state.get(coin.outpoint) if isinstance(state, Unspent) else read_output(coin.outpoint, state)
        name = f"output {coin.place} of 0x{coin.hash.hex()}"
        if found is None:
            return "unknown-output", f"{name} is spent, or was never made"
        if found != coin.output:
            return "wrong-output", f"{name} has another amount or script than the input says"
    return None


class Execute:
    """Working set of one block. Call `attempt` for each transaction; `finish` writes the state."""

    def __init__(
        self, context: BlockContext, state: StateWriter, *, by_size: bool = False, roll_by_stake: bool = False
    ) -> None:
        """Take `by_size` and `roll_by_stake` from the parameters `indexBySize` and `rollByStake`."""
        self._context = context
        self._state = state
        self._unspent = Unspent(state, by_size=by_size)
        self._roll: ValidatorRegistry | None = None
        self._roll_by_stake = roll_by_stake
        self._fees = 0
        # Records of the directory that this block writes.
        self._records: dict[bytes, bytes] = {}

    def attempt(self, transaction: Transaction) -> bool | str:
        """Execute a transaction, or return a reason code and change nothing. Its outputs are spendable at once.

        Returns False if its request for a name or a registry change fails; the money moves regardless.
        """
        spend: Spend = transaction.detail
        obstacle = find_obstacle(spend, self._unspent, self._context.base_fee, transaction.gas)
        if obstacle is not None:
            return obstacle[0]
        for coin in spend.coins:
            self._unspent.spend(coin)
        for coin in coins_made(transaction.hash, spend.outputs):
            self._unspent.add(coin)
        self._fees += spend.fee
        match spend.asks:
            case RollChange() as change:
                return self._enroll(spend.owner, change)
            case directory.Entry() as entry:
                return self._publish(spend.owner, entry)
            case None:
                return True
            case _:
                assert_never(spend.asks)

    def _publish(self, owner: bytes, entry: directory.Entry) -> bool:
        """Register a name as `bank` does: one per owner, first come first served."""
        records = {directory.record_key(owner): directory.encode_entry(entry), directory.name_key(entry.name): owner}
        if any(key in self._records or self._state.get(key) is not None for key in records):
            return False
        self._records |= records
        return True

    def _enroll(self, owner: bytes, change: RollChange) -> bool:
        if self._roll is None:
            self._roll = ValidatorRegistry(read_roll(self._state), self._stake_before if self._roll_by_stake else None)
        return self._roll.change(owner, change.node_id)

    def _stake_before(self, owner: bytes) -> int:
        """Return the stake before this block, which writes nothing until `finish`."""
        return read_total(owner, self._state)

    def finish(self) -> None:
        """Create the coinbase and write the changes."""
        amount = self._fees + self._context.reward
        if amount:
            beneficiary = self._context.beneficiary
            coinbase = Coin(coinbase_hash(self._context.number, beneficiary), 0, Output(0, lock_to(beneficiary)))
            # It exists only if one height is executed in parts, as the ledger exam does.
            part = self._unspent.get(coinbase.outpoint)
            if part is not None:
                self._unspent.spend(coinbase._replace(output=part))
                amount += part.amount
            self._unspent.add(coinbase._replace(output=Output(amount, lock_to(beneficiary))))
        self._unspent.write()
        for key, value in self._records.items():
            self._state.set(key, value)
        if self._roll is not None:
            self._roll.write(self._state)

"""Independent reference model of `evm`: validity, gas and effects of transactions with tiny contracts.

The contracts are small enough to compute their gas by formula. Source: Ethereum Yellow Paper, 6; EIP-170, 1559, 2028,
2200, 2929, 2930, 3529, 3607, 3860, 7623, 7702 and 7825.

Randomised tests compare the ledger with this model (`lab.hunt.ledgers.model`). The `draw_*` methods make the input: a
`Setting` (genesis) and `Order`s (unencoded transactions). Their odds and sizes only steer coverage; `near` draws one of
its arguments, sometimes off by one. Three methods predict the ledger's results, with None for a refusal:

- `read`: decoding. An order that passes is handed to the other two as a `Sent`.
- `admit`: the mempool's check. Its `Standing` has the sender's next nonce and balance, and the order's maximum cost.
- `perform`: execution, which changes the model's state. Its `Done` has the success and the gas used.

An order's `cap` is its maximum fee per gas, `bid` its maximum tip, and `envelope` its EIP-2718 type. `to` and `data`
are hex, and an empty `to` creates a contract. `payload` is `data` as bytes, with padding. `access` lists (address,
*slots). `lent` has the EIP-7702 authorizations: its `grants` if the type is SET_CODE, and otherwise none.

Unlike in Ethereum, a transaction to the address DIRECTORY registers a name, and one to ROLL a validator node. TRANSFER
is the 21,000 gas of a plain payment. A `fork` is a position in FORKS.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Any, NamedTuple

from raclette.lab.hunt.ledgers.envelope import ACCESS_LIST, DYNAMIC_FEE, LEGACY, NONCE_MAX, SET_CODE, Order, rlp
from raclette.lab.hunt.ledgers.model import (
    ACCOUNTS,
    FULL,
    REFUSED,
    Block,
    Done,
    Reading,
    Sent,
    Setting,
    Standing,
    address,
    near,
    text_of,
)
from raclette.lab.hunt.ledgers.pool import draw_limits
from raclette.lab.hunt.ledgers.registers import DIRECTORY, GAS_ENTRY, GAS_REGISTRATION, ROLL, draw_data, draw_entries
from raclette.ledgers.bank.lab.model import (
    TRANSFER,
    BankModel,
    draw_alloc,
    draw_edge_case,
    draw_gas_limit,
    draw_transfer,
    is_valid_request,
    register,
)
from raclette.ledgers.evm.ledger import best_machine
from raclette.ledgers.evm.machines import machine_called
from raclette.primitives.hashing import keccak256
from raclette.primitives.randomness import Random

# Values of the parameter `fork`, oldest first, with geth's key for each.
FORKS = {
    "byzantium": "byzantiumBlock",
    "petersburg": "petersburgBlock",
    "istanbul": "istanbulBlock",
    "berlin": "berlinBlock",
    "london": "londonBlock",
    "paris": "mergeNetsplitBlock",
    "shanghai": "shanghaiTime",
    "cancun": "cancunTime",
    "prague": "pragueTime",
    "osaka": "osakaTime",
}
ISTANBUL, BERLIN, LONDON, SHANGHAI, PRAGUE, OSAKA = (
    list(FORKS).index(name) for name in ("istanbul", "berlin", "london", "shanghai", "prague", "osaka")
)
CODE_MAX, INITCODE_MAX = 0x6000, 0xC000
GAS_MAX = 2**24  # per transaction (EIP-7825)
# An account whose code is this prefix and an address runs the code of that address (EIP-7702).
DELEGATION = b"\xef\x01\x00"
# PUSH1 0 PUSH1 0 REVERT, which costs 6 gas; and the opcode INVALID, which consumes all gas.
_REVERT, _INVALID = bytes.fromhex("60006000fd"), b"\xfe"


class Program(NamedTuple):
    """A contract that writes each of some storage slots once, then ends."""

    writes: tuple[tuple[int, int], ...] = ()  # (slot, value)
    ending: bytes = b""

    @property
    def code(self) -> bytes:
        """Bytecode: PUSH1 value, PUSH1 slot, SSTORE for each write, followed by `ending`."""
        return b"".join(bytes((0x60, value, 0x60, slot, 0x55)) for slot, value in self.writes) + self.ending


PROGRAMS = (
    Program(ending=b"\x00"),  # STOP
    Program(ending=_REVERT),
    Program(ending=_INVALID),
    Program(((0, 0), (1, 0), (2, 0))),  # clears slots, for a refund
    Program(((0, 1), (1, 2), (2, 1))),
    Program(((0, 0), (3, 1)), _REVERT),  # its writes and refund must be undone
)
CONTRACTS = {(0xC0DE00 + number).to_bytes(20): program for number, program in enumerate(PROGRAMS)}


class CallResult(NamedTuple):
    """Remaining gas of a call, and its changes if it succeeded. By default the call has failed."""

    gas: int
    succeeded: bool = False
    refund: int = 0
    writes: Mapping[int, int] = {}


class EvmModel(BankModel):
    """Reference model of `evm`.

    It inherits `balances`, `nonces`, the current `block`, the gas `used` in it, and `pay`, which adds to a balance.
    `registers` has the registered names and validators, and `sent` the orders drawn so far, for `_draw_again`.
    """

    # A proposer ends its block once this many transactions have exceeded the remaining gas.
    patience = 32

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        rules = setting.parameters
        fork_setting = rules.get("fork", "osaka")  # a fork's name, or a schedule as `fork_activations` takes it
        self.forks = fork_activations(fork_setting if isinstance(fork_setting, Mapping) else {FORKS[fork_setting]: 0})
        self.base_fee_moves, self.burns_base_fee = bool(rules.get("movingBaseFee")), bool(rules.get("burnBaseFee"))
        self.target_gas_limit = rules.get("targetGasLimit", setting.gas_limit)
        self.highest_gas_limit = max(self.target_gas_limit, setting.gas_limit)
        self.codes: dict[bytes, bytes] = {}
        self.storage: dict[tuple[bytes, int], int] = {}  # by (account, slot)
        # A sample account, whose key is known, has code only if `draw_setting` gave it a single STOP.
        for index in range(ACCOUNTS):
            if "code" in setting.alloc.get(text_of(index), {}):
                self.codes[address(index)], self.nonces[address(index)] = b"\x00", 1
        for contract, program in CONTRACTS.items():
            entry = setting.alloc.get("0x" + contract.hex())
            if entry is not None:
                self.codes[contract], self.nonces[contract], self.balances[contract] = program.code, 1, 0
                self.storage |= {(contract, int(slot, 16)): int(word, 16) for slot, word in entry["storage"].items()}
        self.base_fee, self.gas_limit = self.terms(used=0)  # those of block 1, which follows the empty genesis

    @classmethod
    def versions(cls) -> list[dict[str, Any]]:
        """Return the ledger's options for each available interpreter."""
        return [{"machine": machine} for machine in dict.fromkeys((machine_called("plain"), best_machine()))]

    def fork_of(self, block: Block) -> int:
        """Return the block's fork."""
        return max(fork for fork, number, time in self.forks if block.number >= number and block.timestamp >= time)

    def terms(self, used: int) -> tuple[int, int]:
        """Return the base fee (EIP-1559) and the gas limit that follow a block with `used` gas."""
        fee, limit = self.base_fee, self.gas_limit
        gas_target, step = limit // 2, limit // 1024 - 1
        if self.base_fee_moves and self.fork_of(self.block) >= LONDON:
            change = fee * abs(used - gas_target) // gas_target // 8
            fee = fee + max(1, change) if used > gas_target else fee - change
        # The gas limit moves towards its target by less than 1/1024 per block.
        target = self.target_gas_limit
        return fee, min(limit + step, target) if limit < target else max(limit - step, target)

    def finish(self) -> None:
        """End the block and update base fee and gas limit."""
        super().finish()
        self.base_fee, self.gas_limit = self.terms(self.used)

    def read(self, order: Order, raw: bytes) -> Reading | None:
        # Decoding does not know the block, so it accepts what any fork of this chain allows.
        forks = [fork for fork, *_ in self.forks]
        unprotected = bool(self.setting.parameters.get("allowUnprotected"))
        # An unprotected transaction has no chain id (EIP-155).
        if not order.is_readable(raw, self.setting.chain, transaction_types(max(forks)), unprotected=unprotected):
            return None
        is_registration = bytes.fromhex(order.to) in (DIRECTORY, ROLL)
        if is_registration and (order.value or not is_valid_request(order, self.setting.chain)):
            return None
        if order.gas > self.highest_gas_limit or not any(passes_stateless_checks(order, fork) for fork in forks):
            return None
        known_base_fee = 0 if self.base_fee_moves else self.setting.base_fee
        return Reading(order.sender, order.nonce, fee=min(order.cap, known_base_fee + order.bid), gas=order.gas)

    def admit(self, sent: Sent) -> Standing | None:
        """Check admission, ignoring a moving base fee, which may fall."""
        order, fee = sent.order, 0 if self.base_fee_moves else self.base_fee
        balance, cost = self.balances[order.sender], order.gas * order.cap + order.value
        if order.nonce < self.nonces[order.sender] or order.cap < fee or cost > balance:
            return None
        return None if self._is_contract(order.sender) else Standing(self.nonces[order.sender], balance, cost)

    def _is_contract(self, account: bytes) -> bool:
        """Return whether an account has code other than a delegation (EIP-3607, EIP-7702)."""
        code = self.codes.get(account, b"")
        return bool(code) and not code.startswith(DELEGATION)

    def price(self, sent: Sent) -> int | None:
        """Return the price per gas in the next block; None if the order exceeds that block's gas limit."""
        order = sent.order
        return min(order.cap, self.base_fee + order.bid) if order.gas <= self.gas_limit else None

    def take(self, sent: Sent) -> Done | str:
        """Include a transaction as a proposer does. Return its result, REFUSED, or FULL if its gas does not fit."""
        order, fork = sent.order, self.fork_of(self.block)
        if order.envelope not in transaction_types(fork) or not passes_stateless_checks(order, fork):
            return REFUSED
        if self.used + order.gas > self.gas_limit:
            return FULL
        done = self.perform(sent)
        if done is None:
            return REFUSED
        self.used += done.gas
        return done

    def perform(self, sent: Sent) -> Done | None:
        order, standing, fork = sent.order, self.admit(sent), self.fork_of(self.block)
        if standing is None or order.nonce != standing.next_nonce or order.cap < self.base_fee:
            return None
        sender = order.sender
        self.nonces[sender] += 1
        refund = self._authorize(order)
        result = self._call(order, fork) if order.to else self._create(order, fork)
        used = order.gas - result.gas
        # EIP-3529 lowered the maximum refund from a half to a fifth of the used gas.
        refund = min(refund + result.refund, used // (5 if fork >= LONDON else 2))
        used = max(used - refund, floor_gas(order, fork))
        price = min(order.cap, self.base_fee + order.bid)
        self.pay(sender, -used * price)
        self.pay(self.block.beneficiary, used * (price - self.base_fee if self.burns_base_fee else price))
        # `register` applies a request to DIRECTORY or ROLL, and returns True for any other recipient.
        succeeded = result.succeeded and (not order.to or register(self.registers, order, self.setting.chain))
        return Done(succeeded, used)

    def _authorize(self, order: Order) -> int:
        """Apply the valid authorizations (EIP-7702); return the refund for existing accounts."""
        refund = 0
        for signer, chain, delegate, nonce in order.lent:
            authority = address(signer)
            current_nonce = self.nonces.get(authority, 0)
            if (
                chain not in (0, self.setting.chain)
                or nonce > NONCE_MAX
                or nonce != current_nonce
                or self._is_contract(authority)
            ):
                continue
            refund += 12_500 if current_nonce or self.balances.get(authority) else 0
            self.nonces[authority] = nonce + 1
            # Delegating to the zero address removes the delegation.
            self.codes[authority] = DELEGATION + bytes.fromhex(delegate) if int(delegate, 16) else b""
        return refund

    def _call(self, order: Order, fork: int) -> CallResult:
        to, gas = bytes.fromhex(order.to), order.gas - intrinsic_gas(order, fork)
        code = self.codes.get(to, b"")
        if code.startswith(DELEGATION):
            code = self.codes.get(code[len(DELEGATION) :], b"")
        warm_slots = [slot for owner, *slots in order.access if owner == order.to for slot in slots]
        result = self.run(code, to, gas, warm_slots)
        if result.succeeded:
            self.pay(order.sender, -order.value)
            self.pay(to, order.value)
            self.storage |= {(to, slot): word for slot, word in result.writes.items()}
        return result

    def run(self, code: bytes, storage_owner: bytes, gas: int, warm: Collection[int] = ()) -> CallResult:
        """Evaluate code on an account's storage. `warm` are that account's slots in the access list (EIP-2929).

        Code that is none of the PROGRAMS succeeds if it is empty or all zeros (STOP), and fails otherwise.
        """
        program = next((program for program in PROGRAMS if program.code == code), None)
        if program is None:
            return CallResult(gas=0) if any(code) else CallResult(gas, succeeded=True)
        refund = 0
        for slot, word in program.writes:
            gas -= 6  # two PUSH1
            if gas <= 2_300:  # EIP-2200: a call with no more than the stipend may not write
                return CallResult(gas=0)
            before = self.storage.get((storage_owner, slot), 0)
            gas -= 0 if slot in warm else 2_100  # the first access to a slot (EIP-2929)
            if word == before:
                gas -= 100  # SSTORE without a change
            else:
                gas -= 2_900 if before else 20_000  # overwriting a slot, or filling an empty one
            if gas < 0:
                return CallResult(gas=0)
            if before and not word:  # clearing a slot earns a refund
                refund += 4_800 if self.fork_of(self.block) >= LONDON else 15_000
        if program.ending == _REVERT:
            return CallResult(max(0, gas - 6))
        if program.ending == _INVALID:
            return CallResult(gas=0)
        return CallResult(gas, succeeded=True, refund=refund, writes=dict(program.writes))

    def _create(self, order: Order, fork: int) -> CallResult:
        """Apply a creation, for the kinds of init code that the tests draw.

        PUSH2 size PUSH1 0 RETURN deploys `size` zero bytes. Empty code and STOP deploy nothing, `_REVERT` keeps the
        remaining gas, and anything else fails with none left.
        """
        data, gas, code = order.payload, order.gas - intrinsic_gas(order, fork), b""
        if data[:1] == b"\x61" and data[3:6] == b"\x60\x00\xf3":
            code = bytes(int.from_bytes(data[1:3]))
            gas -= _deployment_gas(len(code))
        elif data.startswith(_REVERT):
            return CallResult(max(0, gas - 6))
        elif data[:1] not in (b"", b"\x00"):
            return CallResult(gas=0)
        if gas < 0 or len(code) > CODE_MAX:
            return CallResult(gas=0)
        created = keccak256(rlp([order.sender, order.nonce]))[12:]  # the new contract's address
        self.codes[created], self.nonces[created] = code, 1
        self.pay(order.sender, -order.value)
        self.pay(created, order.value)
        return CallResult(gas, succeeded=True)

    def records(self) -> Mapping[bytes, bytes | None]:
        """Return the expected state entries of slots, and of accounts without code or storage. None means absent."""
        records = {key: record for key, record in super().records().items() if not self.codes.get(key)}
        for account in {owner for owner, _ in self.storage}:
            records.pop(account, None)
        for (owner, slot), word in self.storage.items():
            # 0xea is the ledger's key prefix for storage slots.
            records[b"\xea" + owner + slot.to_bytes(32)] = rlp(word) if word else None
        return records

    @classmethod
    def draw_setting(cls, random: Random) -> Setting:
        newest = OSAKA if random.chance(1, 2) else random.below(len(FORKS))
        fee = random.choice((0, 1, 7, 8, 1_000, 10**9)) if newest >= LONDON else 0
        alloc = draw_alloc(random, fee)
        draw_entries(random, alloc)
        # `run` knows only the storage costs from Berlin on. Slots that a program clears start at 1, for a refund.
        if newest >= BERLIN:
            for contract, program in CONTRACTS.items():
                words = {hex(slot): "0x1" for slot, word in program.writes if not word}
                alloc["0x" + contract.hex()] = {"code": "0x" + program.code.hex(), "storage": words}
        if alloc and random.chance(1, 16):  # a contract whose private key is known
            alloc[next(iter(alloc))] |= {"code": "0x00", "nonce": 1}
        fork: Any = list(FORKS)[newest]
        keys = list(FORKS.values())
        # Sometimes give a schedule, in which the newest fork can begin after genesis: at a block number or a time (s).
        if newest > LONDON and random.chance(1, 3):
            begin = random.below(4) if "Block" in keys[newest] else random.choice((0, 1, 2, 12, 13))
            fork = dict.fromkeys(keys[:newest], 0) | {keys[newest]: begin}
        rules: dict[str, Any] = {"fork": fork}
        for rule in ("movingBaseFee", "burnBaseFee", "allowUnprotected"):
            if random.chance(1, 3):
                rules[rule] = True
        gas_limit = draw_gas_limit(random) if random.chance(1, 2) else 30_000_000
        if random.chance(1, 4):
            rules["targetGasLimit"] = max(TRANSFER, near(random, gas_limit, gas_limit + gas_limit // 1024, TRANSFER))
        # Test a mempool only if the fork never changes, since it cannot know the fork of a later block.
        pool = draw_limits(random) if isinstance(fork, str) else {}
        chain_id = random.choice((1, 2, 21057))
        return Setting(chain_id, fee, gas_limit, rules, alloc, pool)

    def draw_order(self, random: Random) -> Order:
        if self.sent and random.chance(1, 8):
            return self._draw_again(random)
        fork = self.fork_of(self.block)
        order = self._draw_contract_action(random, draw_transfer(random, self), fork)
        if order.envelope not in transaction_types(fork):
            order = replace(order, envelope=LEGACY, access=())
        to = bytes.fromhex(order.to)
        if to in (DIRECTORY, ROLL):
            order = replace(order, data=draw_data(random, order.signer, self.setting.chain, to).hex())
        gas = max(intrinsic_gas(order, fork), floor_gas(order, fork))
        # Measure what the code needs, so that the gas limit can be drawn right at that boundary.
        dry_run = self.run(self.codes.get(to, b""), to, 10**6)
        if self.codes.get(to) and random.chance(3, 4):
            ample_gas = 50_000  # also for code that burns all its gas, and so has no boundary
            needed_gas = 10**6 - dry_run.gas if dry_run.gas else ample_gas
            gas += near(random, needed_gas, ample_gas)
        elif not to:  # a creation; 0x61 is the PUSH2 of the size to deploy
            size = int.from_bytes(order.payload[1:3]) if order.data.startswith("61") else 0
            gas += near(random, _deployment_gas(size))
        order = replace(order, gas=near(random, GAS_MAX) if random.chance(1, 25) else gas)
        self.sent.append(order)
        # Choose the value, and often move one field to a boundary of its validity.
        return draw_edge_case(random, order, self)

    def _draw_contract_action(self, random: Random, order: Order, fork: int) -> Order:
        """Turn up to half of the orders into calls, creations or delegations. `zeros` pads the data with zero bytes."""
        kind = random.below(8)
        if kind < 2:  # a call of one of the CONTRACTS
            to = random.choice(list(CONTRACTS)).hex()
            access = ((to, *range(random.below(4))),) if order.envelope != LEGACY and random.chance(1, 2) else ()
            zeros = random.below(3_000) if random.chance(1, 3) else 0
            return replace(order, to=to, access=access, data="", zeros=zeros)
        if kind == 2:  # a creation, with one of the kinds of init code that `_create` knows
            size = near(random, 0, 1, 32, 33, CODE_MAX, CODE_MAX)
            data = random.choice(("", "00", "01", _REVERT.hex(), *[f"61{size:04x}6000f3"] * 4))
            zeros = near(random, INITCODE_MAX) - len(data) // 2 if random.chance(1, 20) else random.below(40)
            return replace(order, to="", data=data, zeros=max(0, zeros))
        if kind == 3 and fork >= PRAGUE:
            fewest = 0 if random.chance(1, 8) else 1  # an empty list makes the order invalid
            grants = tuple(self._draw_authorization(random) for _ in range(random.between(fewest, 3)))
            return replace(order, envelope=SET_CODE, grants=grants)
        return order

    def _draw_authorization(self, random: Random) -> tuple[int, int, str, int]:
        """Draw an authorization: (signer's number, chain id, delegate's address, nonce)."""
        signer = random.below(ACCOUNTS)
        chain = random.choice((0, self.setting.chain, self.setting.chain, self.setting.chain + 1))
        delegate = random.choice((*CONTRACTS, bytes(20), address(signer)))
        nonce = self.nonces.get(address(signer), 0)
        return signer, chain, delegate.hex(), min(NONCE_MAX + 1, near(random, nonce, nonce, nonce + 1))


def _deployment_gas(size: int) -> int:
    """Return the gas of PUSH2 size PUSH1 0 RETURN: two pushes, the memory expansion, and 200 per deployed byte."""
    words = (size + 31) // 32
    return 6 + 3 * words + words * words // 512 + 200 * size


def fork_activations(begins: Mapping[str, int]) -> list[tuple[int, int, int]]:
    """Return (fork, first number, first time) for each fork that blocks can have.

    `begins` maps geth's keys to a block number or a time. Forks that are already superseded at genesis are left out.
    """
    keys = list(FORKS.values())
    activations = [
        (keys.index(key), at if "Block" in key else 0, at if "Time" in key else 0) for key, at in begins.items()
    ]
    first = max(fork for fork, number, time in activations if not number and not time)
    return [(fork, number, time) for fork, number, time in activations if fork >= first]


def transaction_types(fork: int) -> tuple[int, ...]:
    """Return the fork's transaction types."""
    later = ((ACCESS_LIST, BERLIN), (DYNAMIC_FEE, LONDON), (SET_CODE, PRAGUE))
    return (LEGACY, *(kind for kind, since in later if fork >= since))


def intrinsic_gas(order: Order, fork: int) -> int:
    """Return the gas charged before execution: for data, a registration, a creation, access list and grants."""
    data = order.payload
    zeros = data.count(0)
    gas = TRANSFER + 4 * zeros + (16 if fork >= ISTANBUL else 68) * (len(data) - zeros)
    gas += {DIRECTORY: GAS_REGISTRATION, ROLL: GAS_ENTRY}.get(bytes.fromhex(order.to), 0)
    if not order.to:
        gas += 32_000 + (2 * ((len(data) + 31) // 32) if fork >= SHANGHAI else 0)
    return gas + sum(2_400 + 1_900 * len(slots) for _, *slots in order.access) + 25_000 * len(order.lent)


def floor_gas(order: Order, fork: int) -> int:
    """Return the floor gas (EIP-7623); requests to directory and validator registry are exempt."""
    if fork < PRAGUE or bytes.fromhex(order.to) in (DIRECTORY, ROLL):
        return 0
    data = order.payload
    return TRANSFER + 10 * (data.count(0) + 4 * (len(data) - data.count(0)))


def passes_stateless_checks(order: Order, fork: int) -> bool:
    """Return whether the order's fees, gas and sizes are valid under the fork, whatever the state."""
    if order.bid > order.cap or order.gas * order.cap + order.value >= 2**256:
        return False
    if fork >= OSAKA and order.gas > GAS_MAX:
        return False
    if fork >= SHANGHAI and not order.to and len(order.payload) > INITCODE_MAX:
        return False
    if order.envelope == SET_CODE and not (order.to and order.lent):
        return False
    return order.gas >= max(intrinsic_gas(order, fork), floor_gas(order, fork))


MODEL = EvmModel

"""Random signed transactions that make every kind of change to a few accounts, so that the changes meet."""

from eth_account import Account

from raclette.chain.transaction import ORDINARY, sign_transaction, sign_transfer
from raclette.lab.ethereum.assembly import assemble
from raclette.ledgers.evm.addresses import salted_address
from raclette.ledgers.evm.block_hashes import HISTORY, HISTORY_CODE
from raclette.primitives.keys import AccountKey

CHAIN_ID, FEE, GAS = 7, 1_000, 500_000
SENDERS = [AccountKey(bytes([number]) * 32) for number in (1, 2, 3)]
# An account that only signs delegations (EIP-7702).
AUTHORITY = Account.from_key(b"\4" * 32)
DELEGATING = bytes.fromhex(AUTHORITY.address[2:])
RECEIVERS = [bytes([number]) * 20 for number in range(0x10, 0x16)]
# The hashes of slots 1 and 14 share their first nibble, so that storage tries get extensions.
SLOTS = (0, 1, 14, 2**256 - 1)
# Words at the limits of RLP's forms.
WORDS = (0, 0, 1, 0x7F, 0x80, 0x100, 2**256 - 1)

# No call data: accept the payment. One word: self-destruct to that heir. Two words: write slot and value.
CELL = assemble(
    "CALLDATASIZE 32 EQ 15 JUMPI CALLDATASIZE 64 EQ 20 JUMPI STOP "
    "JUMPDEST 0 CALLDATALOAD SELFDESTRUCT "
    "JUMPDEST 32 CALLDATALOAD 0 CALLDATALOAD SSTORE"
)
# Writes a slot in every third block, so that a new contract may or may not have storage.
INIT = assemble(f"3 NUMBER MOD ISZERO 1 SSTORE 0x{CELL.hex()} 0 MSTORE {len(CELL)} {32 - len(CELL)} RETURN")
# Creates a contract from its call data: a salt, then init code.
FACTORY = b"\xfa" * 20
FACTORY_CODE = assemble("CALLDATASIZE 0 0 CALLDATACOPY 0 MLOAD 32 CALLDATASIZE SUB 32 CALLVALUE CREATE2")
CELLS = [salted_address(FACTORY, salt, INIT) for salt in range(3)]
SIGNERS = [*(key.address for key in SENDERS), DELEGATING]
ADDRESSES = [*SIGNERS, *RECEIVERS, *CELLS, FACTORY]

FUNDS = {"0x" + key.address.hex(): {"balance": 10**20} for key in SENDERS}
CONTRACTS = {
    HISTORY: {"code": HISTORY_CODE},
    "0x" + FACTORY.hex(): {"code": FACTORY_CODE.hex()},
    "0x" + CELLS[0].hex(): {"code": CELL.hex(), "storage": {"0x0": "0x0", "0x1": "0x80", "0xe": "0x1"}},
    "0x" + CELLS[1].hex(): {"code": CELL.hex(), "balance": 5},
}


def words(*numbers):
    return b"".join(number.to_bytes(32) for number in numbers)


class BlockWorkload:
    """The transactions of one block, on py-evm's `accounts` after its parent. Each public method adds some."""

    def __init__(self, draw, accounts):
        self.transactions = []
        self._draw, self._accounts = draw, accounts
        self._nonces = {address: accounts.get_nonce(address) for address in SIGNERS}

    def pay(self):
        """Send a plain transfer, which the compiled decoder reads, to an account without code."""
        key = self._draw.choice(SENDERS)
        to = self._draw.choice([*RECEIVERS, *(sender.address for sender in SENDERS)])
        nonce = self._next_nonce(key.address)
        raw = sign_transfer(key, chain_id=CHAIN_ID, nonce=nonce, to=to, value=self._value(), fee=FEE)
        self.transactions.append(raw)

    def pay_contract(self):
        self._send(self._cell(), b"", self._value())

    def write(self):
        cell = self._cell()
        for slot in self._draw.sample(SLOTS, self._draw.randint(1, 2)):
            self._send(cell, words(slot, self._draw.choice(WORDS)))

    def clear(self):
        cell = self._cell()
        for slot in SLOTS:
            self._send(cell, words(slot, 0))

    def destroy(self):
        """Self-destruct a contract; with itself as the heir, its money is burnt."""
        cell = self._cell()
        self._send(cell, words(int.from_bytes(self._draw.choice([cell, *CELLS, RECEIVERS[0]]))))

    def create(self):
        self._send(FACTORY, words(self._draw.randrange(len(CELLS))) + INIT, self._value())

    def recreate(self):
        """Self-destruct the contract with most storage, and create it again with the same balance."""
        salt = CELLS.index(max(CELLS, key=self._used_slots))
        self._send(CELLS[salt], words(int.from_bytes(RECEIVERS[0])))
        self._send(FACTORY, words(salt) + INIT, self._accounts.get_balance(CELLS[salt]))

    def deploy(self):
        """Send a creation that writes a slot, and then leaves new code, none, or no account."""
        ending = self._draw.choice(["NUMBER 0 MSTORE 32 0 RETURN", "STOP", "0 0 REVERT", "ADDRESS SELFDESTRUCT"])
        self._send(None, assemble(f"1 NUMBER SUB BLOCKHASH 0 SSTORE {ending}"), self._value())

    def delegate(self):
        """Set or remove the code of `DELEGATING`, which keeps its storage, and call it."""
        key, target = self._draw.choice(SENDERS), self._draw.choice([*CELLS, bytes(20)])
        authorization = {"chainId": CHAIN_ID, "address": target, "nonce": self._next_nonce(DELEGATING)}
        fields = {
            "chainId": CHAIN_ID,
            "nonce": self._next_nonce(key.address),
            "to": DELEGATING,
            "data": words(self._draw.choice(SLOTS), self._draw.choice(WORDS)),
            "gas": GAS,
            "maxFeePerGas": FEE,
            "maxPriorityFeePerGas": 1,
            "authorizationList": [AUTHORITY.sign_authorization(authorization)],
        }
        self.transactions.append(bytes(Account.sign_transaction(fields, key.secret).raw_transaction))

    def _cell(self):
        return self._draw.choice([*CELLS, *CELLS, DELEGATING])

    def _used_slots(self, cell):
        return sum(self._accounts.get_storage(cell, slot) != 0 for slot in SLOTS)

    def _value(self):
        return self._draw.choice([0, 1, 0x80, 10**15])

    def _next_nonce(self, address):
        self._nonces[address] += 1
        return self._nonces[address] - 1

    def _send(self, to, data, value=0):
        key, kind = self._draw.choice(SENDERS), self._draw.choice(sorted(ORDINARY))
        nonce = self._next_nonce(key.address)
        raw = sign_transaction(
            key, chain_id=CHAIN_ID, nonce=nonce, to=to, value=value, data=data, gas=GAS, max_fee=FEE, kind=kind
        )
        self.transactions.append(raw)


def draw_transactions(draw, accounts, *, has_contracts, has_delegations):
    """Return the raw transactions of a block, all valid in this order."""
    block = BlockWorkload(draw, accounts)
    actions = [block.pay]
    if has_contracts:
        actions += [block.pay_contract, block.write, block.write, block.write, block.clear]
        actions += [block.destroy, block.create, block.recreate, block.deploy]
    if has_delegations:
        actions += [block.delegate, block.delegate]
    for action in draw.choices(actions, k=draw.randrange(5)):
        action()
    return block.transactions

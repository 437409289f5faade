"""Test fixture for the EVM: an in-memory state, contracts in assembly text, and a machine that runs them."""

from raclette.lab.ethereum.assembly import assemble
from raclette.lab.ethereum.state import MemoryState
from raclette.ledgers.evm.contract import Environment, Message
from raclette.ledgers.evm.forks import NEWEST
from raclette.ledgers.evm.machines import machine_called

ALICE, BOB, MINER = (bytes([digit]) * 20 for digit in (0xA1, 0xB0, 0xC0))
ETHER = 10**18


class World:
    """A state in which only Alice has funds; the test adds everything else."""

    def __init__(self, machine, fork=NEWEST, **environment):
        self.make, self.fork = machine_called(machine), fork
        self.state = MemoryState(block_hash=lambda number: number.to_bytes(32))
        self.state.put(ALICE, balance=1_000 * ETHER)
        self.environment = Environment(
            **{"number": 1_000, "timestamp": 1_700_000_000, "beneficiary": MINER, "gas_limit": 30_000_000} | environment
        )
        self._made = 0

    def contract(self, text, **account):
        """Create an account with this code; return its address."""
        self._made += 1
        address = (0xC0DE00 + self._made).to_bytes(20)
        self.state.put(address, **{"nonce": 1, "code": assemble(text)} | account)
        return address

    def message(self, to, **fields):
        """Alice's next transaction."""
        nonce = self.state.accounts[ALICE].nonce
        return Message(
            **{"sender": ALICE, "nonce": nonce, "to": to, "value": 0, "data": b"", "gas": 1_000_000} | fields
        )

    def send(self, to, **fields):
        """Execute a block with one transaction of Alice; return its result, or the reason for its refusal."""
        machine = self.make(self.fork, self.environment, self.state)
        result = machine.transact(self.message(to, **fields))
        self.state.apply(machine.changes())
        return result

    def run(self, text, **message):
        """Create a contract with this code and call it; return the result."""
        return self.send(self.contract(text), **message)

    def top(self, text, **message):
        """What is on top of the stack when this code ends."""
        result = self.run(f"{text} 0 MSTORE 32 0 RETURN", **message)
        assert result.succeeded, result
        return int.from_bytes(result.output)

    def gas(self, text, **message):
        """What the code itself costs."""
        return self.run(text, **message).gas_used - 21_000

    def balance(self, address):
        return self.state.accounts[address].balance if address in self.state.accounts else 0

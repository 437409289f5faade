"""Enforcement of the permission `deploy`, which limits the accounts that may create contracts.

The state lists the permission's holders (`ledgers.permissions`). Only the transaction's sender counts, even if a
contract that it calls does the creation. The check wraps a `Machine`, the EVM interpreter of one block.
"""

from raclette.chain.ledger import StateReader
from raclette.ledgers.evm.contract import Changes, Machine, Message, Refusal, Result
from raclette.ledgers.permissions import DEPLOY, NOT_PERMITTED, Permissions


class _RestrictedMachine:
    """A `Machine` that creates contracts only for senders with the permission."""

    def __init__(self, machine: Machine, rules: Permissions, state: StateReader) -> None:
        self._machine, self._rules, self._state = machine, rules, state

    def transact(self, message: Message) -> Result | Refusal:
        if self._rules.allows(DEPLOY, message.sender, self._state):
            return self._machine.transact(message)
        # Refuse a direct creation, and EIP-7702 authorizations, which also set an account's code. Any other transaction
        # runs, but CREATE and CREATE2 fail in it.
        if message.to is None or message.authorizations:
            return NOT_PERMITTED
        return self._machine.transact(message._replace(may_create=False))

    def system_call(self, to: bytes, data: bytes) -> None:
        self._machine.system_call(to, data)

    def credit(self, address: bytes, amount: int) -> None:
        self._machine.credit(address, amount)

    def changes(self) -> Changes:
        return self._machine.changes()


def restrict_creations(machine: Machine, rules: Permissions | None, state: StateReader) -> Machine:
    """Wrap `machine` to check senders against the holders in `state`, unless the chain does not restrict `deploy`.

    `rules.names` are the permissions that the chain enforces; `rules` is None on a chain without permissions.
    """
    return machine if rules is None or DEPLOY not in rules.names else _RestrictedMachine(machine, rules, state)

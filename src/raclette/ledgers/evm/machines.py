"""Registry of the EVM interpreters, each imported on first use.

A *machine* is an interpreter for one block. `plain` is written in Python, and `native` is compiled to machine code;
their results are identical.
"""

from importlib import import_module
from typing import Protocol

from raclette.ledgers.evm.contract import Environment, Machine, Message, Reader, Refusal
from raclette.ledgers.evm.forks import Fork
from raclette.primitives.errors import Misuse

# Each interpreter's "module:class", by name.
MACHINES = {
    "native": "raclette.ledgers.evm.native.machine:NativeMachine",
    "plain": "raclette.ledgers.evm.plain:PlainMachine",
}


class MachineFactory(Protocol):
    """Constructor of an interpreter for one block."""

    @property
    def is_quick(self) -> bool:
        """Whether the interpreter is compiled."""

    def __call__(self, fork: Fork, environment: Environment, reader: Reader) -> Machine: ...

    def flaw(self, message: Message, fork: Fork) -> Refusal | None:
        """Return the reason code if the message is invalid in any state, else None, like `admission.flaw`.

        The ledger calls this when it decodes a transaction, so the interpreter can prepare the message then.
        """


def machine_called(name: str) -> MachineFactory:
    """Import an interpreter by name. Raises Misuse for an unknown name."""
    if name not in MACHINES:
        raise Misuse(f"there is no machine {name!r} (EVM interpreter); accepted: {', '.join(MACHINES)}")
    module, attribute = MACHINES[name].split(":")
    factory: MachineFactory = getattr(import_module(module), attribute)
    return factory

"""Stored attacks on the example protocols in `protocols.kit.examples`.

An attack is a `ForkSchedule` in a JSON file: scripted faults that expose a known bug. If a user's protocol subclasses
an example, as a course's solution does, the randomised tests play that example's attacks as their first seeds.
"""

from contextlib import suppress
from functools import cache
from pathlib import Path

from raclette.lab.hunt.forks.schedule import ForkSchedule
from raclette.primitives.errors import ConfigError
from raclette.protocols import Protocol, find_protocol
from raclette.protocols.kit import examples
from raclette.store.files import visible
from raclette.store.text_files import read_json

# A folder of replay files for each example that has any.
ATTACKS = Path(examples.__file__).with_name("attacks")


def stored_attacks(protocol: str) -> tuple[ForkSchedule, ...]:
    """Return the attacks on the example that the protocol extends; each has its index in the result as its seed."""
    return _read(find_protocol(protocol))


@cache
def _read(protocol: Protocol) -> tuple[ForkSchedule, ...]:
    # `make_engine` may be a class. Each of its bases that is an example names a folder by its module.
    engine = protocol.module.make_engine
    modules = (base.__module__.rpartition(".") for base in (engine.__mro__ if isinstance(engine, type) else ()))
    folders = [ATTACKS / name for package, _, name in modules if package == examples.__name__]
    attacks: list[ForkSchedule] = []
    for file in sorted(file for folder in folders for file in visible(folder, "*.json")):
        # A subclass may have replaced the messages that an attack needs.
        with suppress(ConfigError):
            values = read_json(file)["schedule"] | {"seed": len(attacks)}
            attacks.append(ForkSchedule.from_json(protocol.name, values, file.name))
    return tuple(attacks)

"""Contract testing on the chain of `raclette dev`, in process and without a server (`raclette docs pytest`).

    def test_a_token_has_an_owner(chain):
        alice, bob = chain.accounts[:2]
        token = chain.deploy("Token", "Cheese", "CHS")
        token.mint(bob, 5)
        assert token.balanceOf(bob) == 5
        with pytest.raises(Reverted, match="only the owner mints"):
            token.mint(bob, 5, sender=bob)

pytest finds the fixture `chain` by itself. Names are imported on first use, so other pytest runs do not slow down.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from raclette.primitives.units import ETHER
    from raclette.testing.account import Account
    from raclette.testing.chain import Chain
    from raclette.testing.contract import Contract, Event, Receipt, Reverted
    from raclette.testing.provider import AsyncRacletteProvider, RacletteProvider
    from raclette.testing.tester import RacletteBackend

# Public name -> the module that has it.
_MODULE_BY_NAME = {
    "ETHER": "raclette.primitives.units",
    "Account": "raclette.testing.account",
    "AsyncRacletteProvider": "raclette.testing.provider",
    "Chain": "raclette.testing.chain",
    "Contract": "raclette.testing.contract",
    "Event": "raclette.testing.contract",
    "RacletteBackend": "raclette.testing.tester",
    "RacletteProvider": "raclette.testing.provider",
    "Receipt": "raclette.testing.contract",
    "Reverted": "raclette.testing.contract",
}

__all__ = [
    "ETHER",
    "Account",
    "AsyncRacletteProvider",
    "Chain",
    "Contract",
    "Event",
    "RacletteBackend",
    "RacletteProvider",
    "Receipt",
    "Reverted",
]


def __getattr__(name: str) -> Any:
    """Import a public name on first use. Raises ImportError with an install hint if a library is missing."""
    if name not in _MODULE_BY_NAME:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    try:
        value = getattr(import_module(_MODULE_BY_NAME[name]), name)
    except ModuleNotFoundError as missing:
        library = (missing.name or "").partition(".")[0]
        if library not in ("web3", "eth_tester"):
            raise
        from raclette.store.installation import install_command

        message = f"{name} needs {library.replace('_', '-')}, which comes with: {install_command('testing')}"
        raise ImportError(message) from None
    globals()[name] = value
    return value


def __dir__() -> list[str]:
    return sorted({*globals(), *__all__})

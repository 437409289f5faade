"""What Raclette does not do on Windows: services, servers, the testbed, benchmarks, and replacing a database."""

from raclette.primitives.errors import Misuse
from raclette.system import IS_WINDOWS

# Whether a node's folder gets a systemd unit, and the script `start`.
HAS_SERVICES = not IS_WINDOWS


def refuse_on_windows(what: str) -> None:
    """Raise Misuse on Windows. Call it before anything is changed."""
    if IS_WINDOWS:
        raise Misuse(f"{what} does not work on Windows; use Linux or WSL: see `raclette docs install#on-windows`")

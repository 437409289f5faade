"""The default node and wallet of a user who has chosen neither: those of the running `raclette up`."""

import os
import re
import shlex
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

from raclette.deploy.running_networks import PASSPHRASE, RunningNetwork, running_networks
from raclette.primitives.errors import Misuse

RPC, WALLET, SECRET = "RACLETTE_RPC", "RACLETTE_WALLET", "RACLETTE_PASSPHRASE"
# What these store must outlast a temporary network, and must not get its public passphrase.
_OF_OWN_WALLET = ("wallet import", "wallet pin")
# The network of the open console. Only those of its lines that take defaults get the sample wallet and passphrase.
_of_console: ContextVar[RunningNetwork | None] = ContextVar("network of the console", default=None)


def has_own_wallet() -> bool:
    """Return whether the user has named a wallet, or has keys or pinned chains in the default one."""
    from raclette.wallet.folder import default_folder, keystores_in
    from raclette.wallet.pins import Pins

    if os.environ.get(WALLET):
        return True
    folder = default_folder()
    try:
        return folder.exists() and (bool(keystores_in(folder)) or not Pins(folder).is_empty)
    except OSError:
        return True  # the command reports it


@contextmanager
def sample_defaults(command: str, context: Any) -> Iterator[None]:
    """Give the command the node and wallet of the running network, if it should have them. Raises Misuse."""
    parameters = context.params
    is_chosen = "rpc" in parameters and context.get_parameter_source("rpc").name != "DEFAULT"
    rpc = parameters["rpc"] if is_chosen else os.environ.get(RPC, "")
    network = _network_for(command, parameters, rpc)
    if network is None:
        yield
        return
    from raclette.cli.output import errors

    url = rpc or network.urls[0]
    if "rpc" in parameters:
        parameters["rpc"] = url
    if _of_console.get() is None or command == "wallet new":
        errors.print(f"note: {_note(command, parameters, url)}", markup=False, soft_wrap=True, style="dim")
    variables = {WALLET: str(network.wallet), SECRET: PASSPHRASE}
    with _console_on(network) if command == "console" else _variables(variables):
        yield


def _network_for(command: str, parameters: Mapping[str, Any], rpc: str) -> RunningNetwork | None:
    """Return the network whose defaults apply; `rpc` is the node that the user has chosen, if any."""
    if not _takes_defaults(command, parameters, rpc):
        return None
    if (kept := _of_console.get()) is not None:
        return kept if "rpc" not in parameters or rpc.rstrip("/") in kept.urls else None
    networks = running_networks()
    if command == "join":
        networks = [one for one in networks if parameters["node"] == one.tracker]
    elif rpc:
        networks = [one for one in networks if rpc.rstrip("/") in one.urls]
    elif command == "treasury join":  # a key for another community must not get the public passphrase
        page = parameters["link"].partition("/#")[0]
        networks = [one for one in networks if page in (*one.urls, *(f"http://127.0.0.1:{port}" for port in one.ports))]
    if not networks or has_own_wallet():
        return None
    if len(networks) == 1:
        return networks[0]
    if _works_offline(command, parameters):
        return None
    if "rpc" in parameters:
        choices = (f"--rpc {one.urls[0]} (in {one.folder})" for one in networks)
    else:
        choices = (f"--wallet {shlex.quote(str(one.wallet))}" for one in networks)
    raise Misuse(f"{len(networks)} networks of `raclette up` are running; choose one with {' or '.join(choices)}")


def _takes_defaults(command: str, parameters: Mapping[str, Any], rpc: str) -> bool:
    """Return whether the command needs a node or a wallet that none of its arguments names."""
    if command in _OF_OWN_WALLET or parameters.get("wallet"):
        return False
    if command in ("wallet new", "join", "treasury join") and os.environ.get(SECRET, PASSPHRASE) != PASSPHRASE:
        return False  # a new key with a passphrase of the user's own is no sample account
    if command.startswith("validators"):  # its subcommands use the node whose key signs
        return command == "validators" and not (rpc or parameters["config"])
    if command == "db stats" and parameters["path"]:
        return False
    # A link names its node, and a voter's credential belongs into the own wallet.
    if command in ("election ceremony", "election mail"):
        return False
    if command == "election vote" and re.search("^-$|[/#]", parameters["election"]):
        return False
    return command == "join" or "wallet" in parameters or ("rpc" in parameters and not rpc)


def _works_offline(command: str, parameters: Mapping[str, Any]) -> bool:
    """Return whether the command only reads local files, so that it needs no choice between networks."""
    is_record = command == "election verify" and re.search("[./]", parameters["election"])
    return bool(is_record or any(map(parameters.get, ("check", "receipt", "lists"))))


def _note(command: str, parameters: Mapping[str, Any], url: str) -> str:
    if command == "wallet new":
        return (
            f'this test account joins the sample accounts of `raclette up`, with the public passphrase "{PASSPHRASE}"; '
            "for an account of your own, add --wallet ~/.raclette/wallet"
        )
    has_wallet = command == "join" or "wallet" in parameters
    return f"using `raclette up` at {url}" + (" and its sample accounts" if has_wallet else "")


@contextmanager
def _console_on(network: RunningNetwork) -> Iterator[None]:
    """Keep the network for the commands within the block, even if another starts or the user gets a wallet."""
    token = _of_console.set(network)
    try:
        yield
    finally:
        _of_console.reset(token)


@contextmanager
def _variables(values: Mapping[str, str]) -> Iterator[None]:
    """Set environment variables within the block."""
    before = {name: os.environ[name] for name in values if name in os.environ}
    os.environ.update(values)
    try:
        yield
    finally:
        for name in values:
            del os.environ[name]
        os.environ.update(before)

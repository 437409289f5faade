"""The choice of a command's node and wallet while `raclette up` runs. A default needs a single candidate."""

import os
import re
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from contextvars import ContextVar
from typing import Any

import typer

from raclette.cli.output import errors
from raclette.cli.shared_options import DEFAULT_RPC
from raclette.deploy.running_networks import RunningNetwork, running_networks
from raclette.primitives.errors import ConfigError, Misuse
from raclette.store.paths import parse_path
from raclette.system.shell import quote
from raclette.wallet.folder import SAMPLE_PASSPHRASE, UnknownAccount, default_folder, keystores_in

RPC, WALLET, SECRET = "RACLETTE_RPC", "RACLETTE_WALLET", "RACLETTE_PASSPHRASE"
# What these store must outlast a temporary network, and must not get its public passphrase.
_OF_OWN_WALLET = ("wallet import", "wallet pin")
_MAKE_KEYS = ("wallet new", "join", "treasury join")
# Whether a key that the running command makes joins the sample accounts.
makes_test_account: ContextVar[bool] = ContextVar("makes a test account", default=False)
# The network of the open console. Only those of its lines that take defaults get the sample wallet and passphrase.
_of_console: ContextVar[RunningNetwork | None] = ContextVar("network of the console", default=None)
# The node that the console got by default, and passes to its lines.
_node_of_console: ContextVar[str] = ContextVar("node of the console", default="")


def has_own_wallet() -> bool:
    """Return whether the user has named a wallet, or has keys or pinned chains in the default one."""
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
    rpc = (parameters["rpc"] if is_chosen else os.environ.get(RPC)) or ""
    if rpc == _node_of_console.get():
        rpc = ""
    wallet = str(parameters.get("wallet") or os.environ.get(WALLET, ""))
    network = _network_for(command, parameters, rpc, wallet)
    if network is None:
        with _explained(parameters.get("rpc") or rpc, wallet):
            yield
        return
    url = rpc or _node_for(command, parameters, network, is_named=bool(wallet or _of_console.get()))
    if "rpc" in parameters:
        parameters["rpc"] = url
    if not wallet and _of_console.get() is None and command != "wallet new":
        accounts = " and its sample accounts" if command == "join" or "wallet" in parameters else ""
        errors.print(f"note: using `raclette up` at {url}{accounts}", markup=False, soft_wrap=True, style="dim")
    # With --wallet and no passphrase in the variable, a new key's passphrase is asked for, as in any wallet.
    is_test = command in _MAKE_KEYS and (SECRET in os.environ or not parameters.get("wallet"))
    with ExitStack() as stack:
        if command == "console":  # it keeps the network, even if another starts or the user gets a wallet
            stack.callback(_of_console.reset, _of_console.set(network))
            stack.callback(_node_of_console.reset, _node_of_console.set("" if rpc else url))
        elif not wallet:
            stack.enter_context(_variables({WALLET: str(network.wallet), SECRET: SAMPLE_PASSPHRASE}))
        stack.callback(makes_test_account.reset, makes_test_account.set(is_test))
        stack.enter_context(_explained(rpc, str(network.wallet)))
        yield


def _network_for(command: str, parameters: Mapping[str, Any], rpc: str, wallet: str) -> RunningNetwork | None:
    """Return the network whose defaults apply; `rpc` and `wallet` are what the user has chosen, if anything."""
    if not _takes_defaults(command, parameters, rpc):
        return None
    kept = _of_console.get()
    networks = running_networks() if kept is None else [kept]
    if command == "join":
        networks = [one for one in networks if parameters["node"] == one.tracker]
    elif rpc and (kept is None or "rpc" in parameters):
        networks = [one for one in networks if one.has(rpc)]
    elif command == "treasury join" and kept is None:  # a key for another community must not get the public passphrase
        networks = [one for one in networks if one.has(parameters["link"].partition("/#")[0])]
    if wallet:
        return next((one for one in networks if _is_wallet_of(one, wallet)), None)
    if not networks or (kept is None and has_own_wallet()):
        return None
    if len(networks) == 1:
        return networks[0]
    if _works_offline(command, parameters):
        return None
    if "rpc" in parameters:
        choices = (f"--rpc {_answering_node(one) or one.urls[0]} (in {one.folder})" for one in networks)
    else:
        choices = (_wallet_option(one) for one in networks)
    raise Misuse(f"{len(networks)} networks of `raclette up` are running; choose one with {' or '.join(choices)}")


def _node_for(command: str, parameters: Mapping[str, Any], network: RunningNetwork, *, is_named: bool) -> str:
    """Return a node that answers. Unless the network `is_named`, raise Misuse if another has the default address."""
    if "rpc" not in parameters or command == "treasury join" or _works_offline(command, parameters):
        return network.urls[0]
    import asyncio

    from raclette.cli.node_probes import has_other_network

    url = _answering_node(network) or network.urls[0]
    if not is_named and url != DEFAULT_RPC and asyncio.run(has_other_network(DEFAULT_RPC, network)):
        own = " --wallet FOLDER" if "wallet" in parameters else ""
        raise Misuse(
            f"2 networks are running; choose one with --rpc {DEFAULT_RPC}{own} (the node at the default address) "
            f"or --rpc {url} (`raclette up` in {network.folder})"
        )
    return url


def _answering_node(network: RunningNetwork) -> str | None:
    import asyncio

    from raclette.cli.node_probes import answering_node

    return asyncio.run(answering_node(network))


def _is_wallet_of(network: RunningNetwork, wallet: str) -> bool:
    with suppress(OSError, ConfigError):
        return bool(wallet) and parse_path(wallet).samefile(network.wallet)
    return False


def _wallet_option(network: RunningNetwork) -> str:
    return f"--wallet {quote(str(network.wallet))}"


@contextmanager
def _explained(rpc: str, wallet: str) -> Iterator[None]:
    """After an error that the node or wallet of a running network would have avoided, print their options."""
    try:
        yield
    except typer.Exit as ended:
        # `one_line_errors` exits while it handles the command's error.
        for network in running_networks() if ended.__context__ else ():
            if advice := _advice(ended.__context__, network, rpc, wallet):
                errors.print(f"note: {advice}", markup=False, soft_wrap=True)
        raise


def _advice(error: BaseException | None, network: RunningNetwork, rpc: str, wallet: str) -> str:
    from raclette.wallet.pins import OtherChain
    from raclette.wallet.rpc_errors import Unreachable

    if rpc not in ("", DEFAULT_RPC) and not network.has(rpc):
        return ""
    is_of_account = isinstance(error, (UnknownAccount, OtherChain)) or "insufficient funds" in str(error)
    is_of_node = bool(rpc) and isinstance(error, Unreachable) and not error.may_have_arrived
    if is_of_account and not _is_wallet_of(network, wallet):
        return f"your wallet takes precedence; for the sample accounts of `raclette up`, add {_wallet_option(network)}"
    if is_of_node and (url := _answering_node(network)):
        return f"`raclette up` is running; for a node of it that answers, add --rpc {url}"
    return ""


def _takes_defaults(command: str, parameters: Mapping[str, Any], rpc: str) -> bool:
    """Return whether the command needs a node or a wallet that a running network may provide."""
    if command in _OF_OWN_WALLET:
        return False
    if command in _MAKE_KEYS and os.environ.get(SECRET, SAMPLE_PASSPHRASE) != SAMPLE_PASSPHRASE:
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

"""Makes commands use a running local test network by default, so that a beginner needs no --rpc or --wallet.

`raclette up` starts such a network, with a *sample wallet* of test accounts whose passphrase is public. `cli.app` wraps
each command that takes a node or a wallet in `sample_defaults`. A node or wallet of the user's own takes precedence. If
several networks fit, the user must choose one.

`_network_for` picks the network, and `_node_for` one of its nodes. They and their helpers get:

- `command`: the command's full name, such as "wallet new".
- `parameters`: its parsed options, including defaults. So `"rpc" in parameters` means that it accepts --rpc.
- `rpc`, `wallet`: the node's URL and the wallet's folder that the user chose, by option or environment; "" if none.

The *console* is the prompt `raclette console`. It passes through `sample_defaults` once to fix its network, and each
line typed there passes through again as a nested command.
"""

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

RPC, WALLET, SECRET = "RACLETTE_RPC", "RACLETTE_WALLET", "RACLETTE_PASSPHRASE"  # names of environment variables
# These commands never default to the sample wallet: what they store must outlast the network, or stay secret.
_OWN_WALLET_COMMANDS = ("wallet import", "wallet pin")
_KEY_CREATING_COMMANDS = ("wallet new", "join", "treasury join")
# Whether a key that the running command creates becomes a sample account. `cli.keystores` reads it.
makes_test_account: ContextVar[bool] = ContextVar("makes a test account", default=False)
# The network that the open console uses. Each line decides separately whether it gets the sample wallet.
_console_network: ContextVar[RunningNetwork | None] = ContextVar("network of the console", default=None)
# The node that the console got by default, and passes to its lines; "" outside a console or if the user chose one.
_console_node: ContextVar[str] = ContextVar("node of the console", default="")


def has_own_wallet() -> bool:
    """Return whether the user has named a wallet, or has keys or trusted chains (`Pins`) in the default one."""
    from raclette.wallet.pins import Pins

    if os.environ.get(WALLET):
        return True
    folder = default_folder()
    try:
        return folder.exists() and (bool(keystores_in(folder)) or not Pins(folder).is_empty)
    except OSError:
        return True  # the command itself will report the unreadable wallet


@contextmanager
def sample_defaults(command: str, context: Any) -> Iterator[None]:
    """Give the command the node and wallet of the running network, if it should have them. Raises Misuse.

    The node is written into the Click context's parameter `rpc`. The wallet and its passphrase are set as environment
    variables until the block ends.
    """
    parameters = context.params
    is_rpc_given = "rpc" in parameters and context.get_parameter_source("rpc").name != "DEFAULT"
    rpc = (parameters["rpc"] if is_rpc_given else os.environ.get(RPC)) or ""
    if rpc == _console_node.get():
        rpc = ""  # the console passed on its default, so the user did not choose it
    wallet = str(parameters.get("wallet") or os.environ.get(WALLET, ""))
    network = _network_for(command, parameters, rpc, wallet)
    if network is None:
        with _advising_on_error(parameters.get("rpc") or rpc, wallet):
            yield
        return
    url = rpc or _node_for(command, parameters, network, is_named=bool(wallet or _console_network.get()))
    if "rpc" in parameters:
        parameters["rpc"] = url
    # Announce the default. A console does so once, not for each line.
    if not wallet and _console_network.get() is None and command != "wallet new":
        accounts = " and its sample accounts" if command == "join" or "wallet" in parameters else ""
        errors.print(f"note: using `raclette up` at {url}{accounts}", markup=False, soft_wrap=True, style="dim")
    # A new key becomes a sample account, unless the user gave --wallet without setting RACLETTE_PASSPHRASE. The command
    # then asks for a passphrase, as in any wallet.
    makes_sample_key = command in _KEY_CREATING_COMMANDS and (SECRET in os.environ or not parameters.get("wallet"))
    with ExitStack() as stack:
        # Each `callback(variable.reset, variable.set(value))` sets a context variable until the block ends.
        if command == "console":  # the console keeps this network, even if another starts or the user gets a wallet
            stack.callback(_console_network.reset, _console_network.set(network))
            stack.callback(_console_node.reset, _console_node.set("" if rpc else url))
        elif not wallet:
            stack.enter_context(_environment({WALLET: str(network.wallet), SECRET: SAMPLE_PASSPHRASE}))
        stack.callback(makes_test_account.reset, makes_test_account.set(makes_sample_key))
        stack.enter_context(_advising_on_error(rpc, str(network.wallet)))
        yield


def _network_for(command: str, parameters: Mapping[str, Any], rpc: str, wallet: str) -> RunningNetwork | None:
    """Return the network whose defaults apply; `rpc` and `wallet` are what the user has chosen, if anything."""
    if not _takes_defaults(command, parameters, rpc):
        return None
    console_network = _console_network.get()
    networks = running_networks() if console_network is None else [console_network]
    # If the command was given an address, keep only the networks to which it belongs.
    if command == "join":  # its argument "node" must be the network's tracker, the server that introduces peers
        networks = [one for one in networks if parameters["node"] == one.tracker]
    elif rpc and (console_network is None or "rpc" in parameters):
        # In a console, a command without the option --rpc keeps the console's network, whatever `rpc` is.
        networks = [one for one in networks if one.has(rpc)]
    elif command == "treasury join" and console_network is None:
        # A key for another community must not get the public passphrase. An invitation link is "PAGE_URL/#...".
        networks = [one for one in networks if one.has(parameters["link"].partition("/#")[0])]
    if wallet:  # naming a sample wallet selects its network, and any other wallet turns the defaults off
        return next((one for one in networks if _is_wallet_of(one, wallet)), None)
    if not networks or (console_network is None and has_own_wallet()):
        return None
    if len(networks) == 1:
        return networks[0]
    # Several networks fit. Unless the command needs none, list the options that would select each.
    if _works_offline(command, parameters):
        return None
    if "rpc" in parameters:
        choices = (f"--rpc {_answering_node(one) or one.urls[0]} (in {one.folder})" for one in networks)
    else:
        choices = (_wallet_option(one) for one in networks)
    raise Misuse(f"{len(networks)} networks of `raclette up` are running; choose one with {' or '.join(choices)}")


def _node_for(command: str, parameters: Mapping[str, Any], network: RunningNetwork, *, is_named: bool) -> str:
    """Return the URL of a node of the network, preferably one that answers.

    Raises Misuse if another chain answers at the default URL, since the user could mean either. That check is skipped
    if the network `is_named`, that is, already selected by its wallet or by the console.
    """
    # Probe no node for a command that will not use it. `treasury join` takes its node from the invitation link.
    if "rpc" not in parameters or command == "treasury join" or _works_offline(command, parameters):
        return network.urls[0]
    import asyncio

    from raclette.cli.node_probes import has_other_network

    url = _answering_node(network) or network.urls[0]
    if not is_named and url != DEFAULT_RPC and asyncio.run(has_other_network(DEFAULT_RPC, network)):
        wallet_arg = " --wallet FOLDER" if "wallet" in parameters else ""
        raise Misuse(
            f"2 networks are running; choose one with --rpc {DEFAULT_RPC}{wallet_arg} (the node at the default "
            f"address) or --rpc {url} (`raclette up` in {network.folder})"
        )
    return url


def _answering_node(network: RunningNetwork) -> str | None:
    """Probe the network's nodes, and return the URL of one that answers, or None."""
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
def _advising_on_error(rpc: str, wallet: str) -> Iterator[None]:
    """After an error that the node or wallet of a running network would have avoided, print their options."""
    # Here `rpc` and `wallet` may also be defaults that the command has used. An empty `rpc` rules out advice on nodes.
    try:
        yield
    except typer.Exit as ended:
        # Commands print their error and raise `Exit` while handling it, so `__context__` is the original error.
        for network in running_networks() if ended.__context__ else ():
            if advice := _advice(ended.__context__, network, rpc, wallet):
                errors.print(f"note: {advice}", markup=False, soft_wrap=True)
        raise


def _advice(error: BaseException | None, network: RunningNetwork, rpc: str, wallet: str) -> str:
    """Return the hint that `network` offers for this error, or "" if it would not have helped."""
    from raclette.wallet.pins import OtherChain
    from raclette.wallet.rpc_errors import Unreachable

    if rpc not in ("", DEFAULT_RPC) and not network.has(rpc):
        return ""  # the user has chosen an unrelated node
    is_account_error = isinstance(error, (UnknownAccount, OtherChain)) or "insufficient funds" in str(error)
    # Do not suggest another node if the request may have arrived: repeating it could, for example, pay twice.
    is_node_error = bool(rpc) and isinstance(error, Unreachable) and not error.may_have_arrived
    if is_account_error and not _is_wallet_of(network, wallet):
        return f"your wallet takes precedence; for the sample accounts of `raclette up`, add {_wallet_option(network)}"
    if is_node_error and (url := _answering_node(network)):
        return f"`raclette up` is running; to use one of its running nodes, add --rpc {url}"
    return ""


def _takes_defaults(command: str, parameters: Mapping[str, Any], rpc: str) -> bool:
    """Return whether the command needs a node or a wallet that a running network may provide."""
    if command in _OWN_WALLET_COMMANDS:
        return False
    if command in _KEY_CREATING_COMMANDS and os.environ.get(SECRET, SAMPLE_PASSPHRASE) != SAMPLE_PASSPHRASE:
        return False  # a new key with a passphrase of the user's own is no sample account
    if command.startswith("validators"):  # the subcommands get no default: they use the node whose key signs
        return command == "validators" and not (rpc or parameters["config"])  # --config names a node by its file
    if command == "db stats" and parameters["path"]:  # reads a database folder, not a node
        return False
    # In a secret election, participants get invitation URLs (links). A link names its own node, and the participant's
    # secrets belong in the user's own wallet.
    if command in ("election ceremony", "election mail"):
        return False
    # The argument is a link if it has "/" or "#", or is "-" (standard input). Otherwise it is an election's name.
    if command == "election vote" and re.search("^-$|[/#]", parameters["election"]):
        return False
    needs_node = "rpc" in parameters and not rpc
    return command == "join" or "wallet" in parameters or needs_node


def _works_offline(command: str, parameters: Mapping[str, Any]) -> bool:
    """Return whether the command only reads local files, so that it needs no choice between networks."""
    is_file_name = command == "election verify" and re.search("[./]", parameters["election"])
    # The parameters are those of `chain receipt --check`, `file verify --receipt` and `file unshare --list`.
    return bool(is_file_name or any(map(parameters.get, ("check", "receipt", "lists"))))


@contextmanager
def _environment(values: Mapping[str, str]) -> Iterator[None]:
    """Set environment variables within the block."""
    before = {name: os.environ[name] for name in values if name in os.environ}
    os.environ.update(values)
    try:
        yield
    finally:
        for name in values:
            del os.environ[name]
        os.environ.update(before)

"""Commands `raclette node` and `node tracker`, which each run one process of a network.

The tracker is the server at which nodes find peers. `live.process` builds both; this module loads the settings and adds
a node's servers for clients: JSON-RPC, the block explorer and the wallet page.

A node starts in two steps. `prepare_node` builds everything without listening, and yields a function `start`.
`run_node` calls that function; `--check` does not, and so finds a start's errors without running the node.

In a `NodeProcess`, `node` is the chain and consensus logic, and `host` runs it with real sockets and timers.
"""

import json
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from raclette.cli.commands import examples
from raclette.cli.nodes.restarts import restartable
from raclette.cli.output import console, one_line_errors, print_pairs
from raclette.cli.results import file_for
from raclette.primitives.errors import ConfigError
from raclette.system import IS_WINDOWS

# Imported lazily: a tracker needs no RPC, help needs neither, and a network starts many processes at once.
if TYPE_CHECKING:
    from raclette.live.config import NodeConfigFile, RpcSection, TrackerConfigFile
    from raclette.live.disk import Disk
    from raclette.live.process import NodeProcess, PreparedProcess
    from raclette.node.view import NodeView
    from raclette.rpc.config import RpcConfig
    from raclette.rpc.http.server import RpcServer

_EXPLORER_PATH = "/explorer"

ConfigPath = Annotated[
    Path | None,
    typer.Option(
        "--config",
        "-c",
        help="Configuration file: see `raclette docs settings`. Without it, only environment variables apply.",
    ),
]
Trust = Annotated[
    str,
    typer.Option(
        metavar="NUMBER:HASH",
        help="A final block that the chain must have, as an operator's `raclette validators` prints it.",
    ),
]
EndWithInput = Annotated[
    bool,
    typer.Option(help="Exit when standard input closes, as when a parent process with a pipe exits."),
]
_WINDOWS_WARNING = "Raclette on Windows is for study, and tested only under Wine: keep a chain of value on Linux."


@examples(
    "raclette node --config node.toml",
    "raclette node --config node.toml --profile node.prof",
    "raclette node --config node.toml --check",
    "raclette node --id",
)
@one_line_errors
def node(
    config: ConfigPath = None,
    end_with_input: EndWithInput = False,
    id_: Annotated[
        bool, typer.Option("--id", help="Print the node's id, its public key, and exit. Creates a missing key.")
    ] = False,
    check: Annotated[
        bool,
        typer.Option(
            "--check",
            help="Prepare the start without changing anything, and exit with its error and exit code, or with 0. "
            "Works beside the running node, whose lock and ports are then no error. Cannot foresee a full disk or "
            "what peers answer.",
        ),
    ] = False,
    profile: Annotated[Path | None, typer.Option(help="Write a CPU profile for pstats to this file on exit.")] = None,
    trust: Trust = "",
) -> None:
    """Run one node until it is interrupted. SIGTERM and Ctrl-C shut it down cleanly."""
    from raclette.live.config import NodeConfigFile, load_config
    from raclette.live.logs import set_up_logs
    from raclette.live.process_limits import check_threads, fit_to_file_limit
    from raclette.node.trusted_block import TrustedBlock
    from raclette.system.limits import raise_limit
    from raclette.system.loop import run_loop

    settings = load_config(NodeConfigFile, config)
    if trust:  # the option overrides the setting `node.trust`
        node_section = settings.node.model_copy(update={"trust": str(TrustedBlock.parse(trust))})
        settings = settings.model_copy(update={"node": node_section})
    if id_:
        from raclette.live.keyfile import load_or_create_key
        from raclette.primitives.signing import Ed25519Signer

        console.print(Ed25519Signer(load_or_create_key(settings.key_path)).public_key.hex())
        return
    _check_genesis(settings.node.genesis, config, "node.toml")
    profile = file_for(profile, "--profile")  # fail now if the file cannot be written
    is_quiet = check and settings.log.level in ("debug", "info")  # a check shows warnings, but no events of a node
    set_up_logs("warning" if is_quiet else settings.log.level, settings.log.format)
    # Raise the limit of open files, and lower the connection limits if they still do not fit into it.
    settings = fit_to_file_limit(settings, raise_limit())
    # `restartable` turns a temporary failure into the exit code that means "try again later".
    with restartable(), profiled(None if check else profile):
        check_threads()  # fail now if the process may not start enough threads
        if check:
            _print_check(settings)
        else:
            run_loop(run_node(settings, end_with_input))


def _print_check(settings: NodeConfigFile) -> None:
    """Prepare the node in a dry run, and print the report. Raises what a real start would."""
    from raclette.compiler.machine_code import disable_compiled_code
    from raclette.live.preflight import check_settings

    disable_compiled_code()  # compiling would write to its cache, and --check must change nothing
    print_pairs("", check_settings(settings, prepare_node))


@contextmanager
def profiled(path: Path | None) -> Iterator[None]:
    """Profile this thread, and write the statistics to `path` at the end. Without a path nothing is measured."""
    if path is None:
        yield
        return
    from cProfile import Profile

    profile = Profile()
    profile.enable()
    try:
        yield
    finally:
        profile.disable()
        profile.dump_stats(path)


def _check_genesis(genesis: Path, config: Path | None, default_config: str) -> None:
    """Raise ConfigError, with advice on getting one, if the genesis file is missing."""
    if genesis.exists():
        return
    if config is None and Path(default_config).exists():
        raise ConfigError(f"genesis file {genesis}: there is none; did you mean `--config {default_config}`?")
    raise ConfigError(
        f"genesis file {genesis}: there is none; `raclette new network` makes one, also with a tracker (--tracker), "
        "`raclette up` starts a local network, and `raclette join` fetches the file from an existing network"
    )


async def run_node(
    settings: NodeConfigFile,
    end_with_input: bool = False,
    beside: Callable[[NodeView], Coroutine[None, None, None]] | None = None,
) -> None:
    """Run a node with its RPC until SIGINT, SIGTERM or the end of standard input. Re-raises the node's failure.

    `beside`, such as a progress display, runs as a task with read access to the node, and is cancelled at the end.
    The process exits at once if its database folder is deleted or replaced.
    """
    import asyncio

    from raclette.live.disk import DISK
    from raclette.live.folder_watch import exit_if_removed
    from raclette.live.logs import Logger
    from raclette.live.shutdown import call_on_shutdown
    from raclette.live.systemd import report_ready

    async with prepare_node(settings, DISK) as (process, start), AsyncExitStack() as cleanup:
        cleanup.enter_context(exit_if_removed(settings.node.data_dir / "db"))
        await start()
        if IS_WINDOWS:
            Logger("process").warning("for-study-only", why=_WINDOWS_WARNING)
        if beside is not None:
            cleanup.callback(asyncio.create_task(beside(process.node.view)).cancel)
        call_on_shutdown(process.host.end, with_input=end_with_input)
        report_ready()  # to systemd, if that has started the process
        await process.host.wait()  # until `host.end` is called or the node fails
    if process.host.failure is not None:
        raise process.host.failure


@asynccontextmanager
async def prepare_node(settings: NodeConfigFile, disk: Disk) -> AsyncIterator[PreparedProcess]:
    """Build a node with its RPC and wallet-page servers, and yield it with a function that starts them all.

    `disk` is the real `DISK` or, for `--check`, one that saves nothing. Leaving the context stops the servers, then the
    node. Raises the same errors as `prepare_process`.
    """
    from raclette.live.addresses import host_and_port
    from raclette.live.process import PreparedProcess, prepare_process

    # `serves_clients` adds these servers' ports to the test of whether the node's ports are free.
    async with prepare_process(settings, disk, serves_clients=True) as prepared, AsyncExitStack() as cleanup:
        pages = []  # a server for each address in `wallet_page.listen`
        if settings.wallet_page.listen:
            from raclette.webapp.server import wallet_page_servers

            pages = wallet_page_servers(prepared.process, _rpc_config(settings.rpc))
        for page in pages:
            cleanup.push_async_callback(page.stop)
        server = _rpc_server(prepared.process) if settings.rpc.enabled else None
        if server is not None:
            cleanup.push_async_callback(server.stop)

        async def start() -> None:
            await prepared.start()  # the node first; each server's `start` then returns its bound host and port
            if urls := [f"http://{host_and_port(*await page.start())}" for page in pages]:
                _announce(f"wallet page on {' and '.join(urls)}", settings)
            if server is not None:
                url = f"http://{host_and_port(*await server.start())}"
                explorer = f", explorer on {url}{_EXPLORER_PATH}" if _has_explorer(settings.rpc) else ""
                _announce(f"JSON-RPC on {url}{explorer}", settings)

        yield PreparedProcess(prepared.process, start)


def _rpc_server(process: NodeProcess) -> RpcServer:
    """Create the server of JSON-RPC and explorer. The imports are local, so a node without RPC skips them."""
    from raclette.explorer import Explorer
    from raclette.primitives.keys import parse_address
    from raclette.rpc.http.server import RpcServer
    from raclette.rpc.methods import method_table

    section, explorer = process.config.rpc, None
    if _has_explorer(section):
        name_address_pairs = (one.rpartition("=") for one in section.names)  # each is like "alice=0x…"
        names = {parse_address(address): name for name, _, address in name_address_pairs}
        # The explorer saves uploaded contracts in `keep_in`.
        explorer = Explorer(_EXPLORER_PATH, keep_in=process.config.node.data_dir / "contracts", names=names)
    return RpcServer(process.host, _rpc_config(section), method_table(section.methods), explorer)


def _has_explorer(section: RpcSection) -> bool:
    return section.explorer and "read" in section.methods  # `methods` lists the enabled groups of RPC methods


def _announce(line: str, settings: NodeConfigFile | TrackerConfigFile) -> None:
    if settings.log.format == "json":  # supervisors merge standard output into the log
        print(json.dumps({"event": line, "level": "info"}), flush=True)
    else:
        console.print(line, soft_wrap=True)


def _rpc_config(section: RpcSection) -> RpcConfig:
    """Convert the settings' table [rpc] to the configuration of an HTTP server."""
    from raclette.live.addresses import parse_host_port
    from raclette.rpc.config import RpcConfig
    from raclette.rpc.limit_keys import limits_of
    from raclette.store.shared_folder import served_folder

    host, port = parse_host_port(section.listen)
    files = served_folder() if section.files and "read" in section.methods else None  # shared files, served by HTTP
    return RpcConfig(
        host=host,
        port=port,
        origins=section.origins,
        vhosts=section.vhosts,
        limits=limits_of(section),
        files=files,
        proxies=section.trusted_proxies,
        awaits_address=True,  # bind even if the machine does not have the address yet
        extra_data=section.extra_data,
    )


@examples("raclette node tracker --config tracker.toml")
@one_line_errors
def tracker(config: ConfigPath = None, end_with_input: EndWithInput = False) -> None:
    """Run a tracker for peer discovery. A running network does not depend on it."""
    from raclette.live.config import TrackerConfigFile, load_config
    from raclette.live.logs import set_up_logs
    from raclette.live.process import run_tracker
    from raclette.live.process_limits import check_threads, fit_to_file_limit
    from raclette.system.limits import raise_limit
    from raclette.system.loop import run_loop

    settings = load_config(TrackerConfigFile, config)
    _check_genesis(settings.tracker.genesis, config, "tracker.toml")
    set_up_logs(settings.log.level, settings.log.format, for_person=True)  # on a terminal, log sentences
    settings = fit_to_file_limit(settings, raise_limit())

    def announce() -> None:
        _announce("tracker is listening", settings)

    with restartable():
        check_threads()
        run_loop(run_tracker(settings, with_input=end_with_input, on_ready=announce))

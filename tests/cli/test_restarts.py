"""Tests of which node failures end with the exit code that makes a service manager restart the node."""

import errno
import os
import socket

import pytest
import typer

from raclette.cli.nodes.restarts import restartable
from raclette.cli.output import STORE, TRY_LATER, USAGE, one_line_errors
from raclette.primitives.errors import ConfigError, MachineRefuses, RacletteError, StoreDamaged
from raclette.store.failures import store_failure


def caused(error: RacletteError, cause: Exception) -> RacletteError:
    error.__cause__ = cause
    return error


def system(number: int) -> OSError:
    return OSError(number, os.strerror(number))


@pytest.mark.parametrize(
    ("error", "code"),
    [
        (
            store_failure("data/db", "IO error: While appending to file: /4.log: No space left on device"),
            TRY_LATER,
        ),
        (store_failure("data/db", "IO error: While open a file: /data/db/4.log: Too many open files"), TRY_LATER),
        (caused(ConfigError("key file k: cannot be made"), system(errno.ENOSPC)), TRY_LATER),
        (caused(ConfigError("network.listen: cannot listen"), system(errno.EADDRNOTAVAIL)), TRY_LATER),
        (caused(ConfigError("rpc.listen: no address"), socket.gaierror(socket.EAI_AGAIN, "later")), TRY_LATER),
        (system(errno.EDQUOT), TRY_LATER),
        (MemoryError(), TRY_LATER),
        (MachineRefuses("only 3 of 12 threads can be started"), TRY_LATER),
        (caused(ConfigError("network.listen: cannot listen"), system(errno.EADDRINUSE)), USAGE),
        (ConfigError("node.name: too long"), USAGE),
        (system(errno.ENOENT), USAGE),
        (StoreDamaged("data/db: Corruption"), STORE),
    ],
)
def test_node_ends_with_code_for_restart_if_cause_may_pass(error: Exception, code: int) -> None:
    @one_line_errors
    def command() -> None:
        with restartable():
            raise error

    with pytest.raises(typer.Exit) as ended:
        command()
    assert ended.value.exit_code == code

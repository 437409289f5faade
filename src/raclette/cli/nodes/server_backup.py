"""Command `raclette node backup`, and the options that it shares with `node restore`.

The command refreshes a local copy of a server's node, and uploads it to a *repository*: an encrypted store of the
backup program restic, usually on another machine.
"""

import os
import secrets
from pathlib import Path
from typing import Annotated

import typer

from raclette.cli import prompts
from raclette.cli.commands import examples
from raclette.cli.nodes.inspection import MISSING_BLOCK_WARNING, RIVAL_SERVER_WARNING
from raclette.cli.nodes.validators.display import say
from raclette.cli.output import Json, console, errors, one_line_errors, print_json
from raclette.cli.progress_bars import progress_bar
from raclette.deploy.server import restic
from raclette.deploy.server.backup import FOLDER, back_up, backup_lock, links_without_content
from raclette.deploy.server.public_page import node_name, publish, renew_scripts
from raclette.deploy.server.restic import Repository, full_address
from raclette.primitives.errors import ConfigError
from raclette.system.shell import quote

PASSWORD_VARIABLE = "RESTIC_PASSWORD"
# Without the letters and digits that look alike on paper. Six groups of four have 117 bits.
_PASSWORD_ALPHABET, _PASSWORD_GROUPS, _GROUP_LENGTH = "abcdefghjkmnpqrstuvwxy23456789", 6, 4

NodeFolder = Annotated[Path, typer.Argument(help="The node's folder, which has node.toml.")]
Address = Annotated[
    str | None,
    typer.Option(
        "--repository",
        help="A repository of restic, such as sftp:USER@HOST:FOLDER. With `-` the command asks for the address.",
    ),
]
Variables = Annotated[
    list[str] | None,
    typer.Option("--env", help="The name of an environment variable that the repository needs; its value is stored."),
]


def address_of(text: str) -> str:
    """Return the value of --repository, which may have to be asked for. Raises ConfigError."""
    return full_address(prompts.ask("Repository", is_hidden=True) if text == "-" else text)


def variables_of(names: list[str] | None) -> dict[str, str]:
    """Return the values for --env. Raises ConfigError."""
    for name in names or ():
        if not (name.isidentifier() and os.environ.get(name)):
            raise ConfigError(f"--env {name.partition('=')[0]}: export this variable first, and give only its name")
    return {name: os.environ[name] for name in names or ()}


@examples(
    "raclette node backup shop/shop-1 --repository sftp:alice@storage.example.org:shop",
    "raclette node backup shop/shop-1 --json",
)
@one_line_errors
def backup(folder: NodeFolder, repository: Address = None, env: Variables = None, json: bool = Json) -> None:
    """Copy a server's chain, key and settings into its folder `backup`, and from there to its repository.

    The timer that `publish` installs runs this every ten minutes. Name the repository once: the command creates it,
    and prints its new password, unless RESTIC_PASSWORD has one. See `raclette docs server-backups`.
    Exit code 3 if the copy, its upload or the daily check of the upload fails.
    """
    if env and repository is None:
        raise ConfigError("--env works only with --repository; add that option, or remove --env")
    address, variables = None if repository is None else address_of(repository), variables_of(env)
    # Lock first: if the lock were refused after the repository's creation, its new password would be lost.
    with backup_lock(folder):
        new_repository = None if address is None else _set_up_repository(folder, address, variables, json=json)
        with progress_bar(elapsed=True) as progress:
            progress.add_task("backing up", total=None)
            status = back_up(folder, new_repository)
    if new_repository is not None:
        # Reinstall the backup timer. It may be missing, or come from an earlier release whose timer uploads nothing.
        renew_scripts(folder, folder)  # the folder is already at its final path
        publish(folder)
    active_repository = Repository.of(folder)
    for link in links_without_content(folder):
        say(f"warning: the backup has only the link {link}, not its target; back that up yourself", to=errors)
    # `lacks` is the number of a final block that the repository has and this node does not. `rival` is the time at
    # which another server was found to upload there. Both are 0 if there is none. `local` is the local copy's time.
    if status.lacks:
        say(f"warning: {MISSING_BLOCK_WARNING.format(number=status.lacks)}", to=errors)
    elif status.rival:
        say(f"warning: {RIVAL_SERVER_WARNING}", to=errors)
    if json:
        print_json(
            {
                "folder": str(folder / FOLDER),
                "time": status.local,
                "repository": active_repository and active_repository.name,
                "rival": status.rival or (status.local if status.lacks else None),
                "lacks": status.lacks or None,
            }
        )
    elif active_repository is None:
        say(f"Renewed {folder / FOLDER}. No copy has left this server: name a repository with --repository.")
    else:
        say(f"Renewed {folder / FOLDER}, and copied it to {active_repository.name}.")


def _set_up_repository(folder: Path, address: str, variables: dict[str, str], *, json: bool) -> Repository:
    """Create or open a repository, and print what its owner must write down.

    If the node had a repository before, its password is reused, unless RESTIC_PASSWORD gives another.
    """
    node_name(folder)  # raises unless this is a server's folder
    former = Repository.of(folder)
    if Path(address).is_relative_to(folder.resolve()):
        raise ConfigError(
            f"repository {address}: is inside the folder to back up; name a repository on another machine"
        )
    if former is not None and former.address == address:
        variables = {**former.variables, **variables}
    password = os.environ.get(PASSWORD_VARIABLE) or (former.password if former else _new_password())
    repository = Repository(address, password, variables)
    repository.open_or_create()
    # Print the password only on a terminal, because other output may end up in a log.
    shown = password if console.is_terminal and not json else f"see {quote(str(folder / restic.FILE))}"
    lines = [
        "Keep this on paper, away from the server. No backup opens without it:",
        f"  repository  {repository.name}",
        f"  password    {shown}",
        f"  and how to log in to that storage{''.join(f', {name}' for name in variables)}",
        "  and the passphrase of owner.json",
    ]
    if Path(address).is_absolute():
        lines.append("The repository is a folder of this server. Unless that is on another machine, both can be lost.")
    say(*lines, to=errors if json else console)
    return repository


def _new_password() -> str:
    return "-".join(
        "".join(secrets.choice(_PASSWORD_ALPHABET) for _ in range(_GROUP_LENGTH)) for _ in range(_PASSWORD_GROUPS)
    )

"""The steps of `raclette node publish`, which puts a node's web pages online behind the reverse proxy Caddy.

The command starts the node and its backups (`start_services`), copies the static files to where Caddy can read them
(`export_files`), and adds the node's site to Caddy's configuration file, here called `sites` (`install_site`). The
steps that change Caddy's files run through sudo.
"""

import os
import subprocess
import tempfile
from collections.abc import Mapping
from pathlib import Path

from raclette.deploy.server import restic
from raclette.deploy.server.backup import DATA, server_settings
from raclette.deploy.server.caddy_site import USUAL_SITES, export_folder, has_site, new_site, renewed
from raclette.live.folder_metadata import CHAIN_FILE, FILE
from raclette.primitives.errors import ConfigError, MachineRefuses
from raclette.store.text_files import read_text

_STANDARD_ERROR = 2
_JOURNAL_TAIL_OPTIONS = ("-n", "10", "--no-pager", "-o", "cat")
# Replaces the folder $2 by a copy of $1.
# Browsers keep these files for a year, so Caddy must never see half of one, also after a power cut.
_REPLACE_FOLDER = """
set -e
rm -rf "$2.new"
cp -R "$1" "$2.new"
chmod -R a+rX "$2.new"
sync
rm -rf "$2"
mv "$2.new" "$2"
"""
# Writes the new configuration $2 to $1 and reloads Caddy; on failure, it restores the old configuration $3. This is a
# single script, so that it also restores the file if the operator's session is cut off.
_REPLACE_SITES = """
set -e
trap 'cmp -s "$3" "$1" || cat "$3" > "$1"' EXIT
trap 'exit 1' HUP INT TERM
cmp -s "$2" "$1" || cat "$2" > "$1"
systemctl reload caddy
trap - EXIT
"""


def sites_file() -> Path:
    """Return Caddy's configuration. Raises MachineRefuses."""
    sites = Path(os.environ.get("CADDYFILE") or USUAL_SITES)
    if not sites.is_file():
        raise MachineRefuses(f"{sites} does not exist: install Caddy, or name its file in CADDYFILE")
    return sites


def start_services(folder: Path, name: str) -> None:
    """Start the node and its timer, and make a backup. Raises MachineRefuses."""
    # The data folder's metadata (`FILE`) or a backup of the chain shows that the node has run before.
    if not (folder / DATA / "db").is_dir() and ((folder / DATA / FILE).exists() or (folder / CHAIN_FILE).exists()):
        raise MachineRefuses(
            f"{folder} has no database, although its node has run. Restore it first: raclette docs server-backups"
        )
    backup, timer = f"{name}-backup.service", f"{name}-backup.timer"
    # After a move to another disk, the backup's units may still be linked to the former folder.
    if not (
        _succeeds("sh", folder / "start")
        and _succeeds("systemctl", "--user", "--quiet", "link", "--force", folder / backup)
        and _succeeds("systemctl", "--user", "--quiet", "enable", "--force", folder / timer)
        and _succeeds("systemctl", "--user", "restart", timer)
    ):
        raise MachineRefuses(f"{name} or its timer has not started, so Caddy was not changed; fix the error above")
    if not _succeeds("systemctl", "--user", "start", backup):
        _succeeds("journalctl", "--user", "-u", backup, *_JOURNAL_TAIL_OPTIONS)
        repository = folder / restic.FILE
        way_out = f". To publish without the repository, move {repository} away" if repository.exists() else ""
        raise MachineRefuses(f"the backup has failed, so Caddy was not changed: see the end of its log above{way_out}")


def export_files(files: Mapping[str, bytes], target: Path) -> bool:
    """Make these files, by their relative paths, the whole content of `target`. Return whether that has worked."""
    with tempfile.TemporaryDirectory() as temporary:
        for name, body in files.items():
            file = Path(temporary, name)
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(body)
        return _succeeds("sudo", "sh", "-c", _REPLACE_FOLDER, "sh", temporary, target)  # the second "sh" is $0


def install_site(folder: Path, host: str, sites: Path) -> None:
    """Add the folder's block to Caddy's sites, or renew the one there, and reload Caddy. Raises MachineRefuses."""
    read = subprocess.run(["sudo", "cat", sites], stdout=subprocess.PIPE, check=False)
    if read.returncode:
        raise MachineRefuses(f"{sites} cannot be read; fix the error above")
    wanted = _with_site(os.fsdecode(read.stdout), folder, host, sites)
    with tempfile.TemporaryDirectory() as temporary:
        new, old = Path(temporary, "new"), Path(temporary, "old")
        new.write_bytes(os.fsencode(wanted))
        old.write_bytes(read.stdout)
        if not _succeeds("sudo", "sh", "-c", _REPLACE_SITES, "sh", sites, new, old):
            _succeeds("sudo", "journalctl", "-u", "caddy", *_JOURNAL_TAIL_OPTIONS)
            raise MachineRefuses(
                f"{sites} was not changed: the site {host} could not be added. Fix the error above and try again. "
                "If Caddy then still refuses to reload, run: sudo systemctl restart caddy"
            )


def _with_site(text: str, folder: Path, host: str, sites: Path) -> str:
    """Return Caddy's configuration `text` with the block of `host` added or updated. Raises MachineRefuses."""
    is_new = not has_site(text, host)
    if is_new:
        text += read_text(folder / "Caddyfile")
    try:
        return renewed(text, host, export_folder(sites, host))
    except ConfigError as error:
        if is_new:  # the operator has edited the folder's Caddyfile; use it as it is, so that a restore succeeds
            return text
        block = new_site(host, next(iter(server_settings(folder).wallet_page.listen), "ADDRESS"))
        raise MachineRefuses(
            f"{sites} was not changed: {error}. Delete that block, or merge this one into it, and repeat the command:"
            + block
        ) from None


def _succeeds(*command: str | Path) -> bool:
    """Run a program with all its output on standard error, and return whether it succeeded."""
    return not subprocess.run(command, stdout=_STANDARD_ERROR, check=False).returncode

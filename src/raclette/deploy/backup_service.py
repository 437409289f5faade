"""A systemd timer that keeps, in one folder, all that a node needs on another machine."""

from pathlib import Path

from raclette.deploy.network_folders import unit_command
from raclette.store.files import write_file

FOLDER = "backup"


def write_backup_service(folder: Path, program: str, place: Path | None) -> str:
    """Write the units into a node's folder, whose final path is `place` or ~/NAME. Raises ConfigError.

    Return the shell lines that, in this folder, start the timer and make the first backup.
    """
    name = f"{folder.name}-backup"
    running = unit_command(program, place or folder.name, f"db backup data {FOLDER}/chain.backup")
    write_file(folder / "copy-settings", _COPY_SETTINGS, 0o600)
    write_file(folder / f"{name}.service", _SERVICE.format(node=folder.name, running=running), 0o600)
    write_file(folder / f"{name}.timer", _TIMER.format(node=folder.name), 0o600)
    return _INSTALL.format(name=name, folder=FOLDER)


_COPY_SETTINGS = f"""\
# Copies this node's files, its key and the founder's encrypted keystore beside the backup of its chain.
set -e
umask 077
mkdir -p {FOLDER}/data
for path in * ../wallet/owner.json; do
    case $path in
        data | {FOLDER} | chain.backup*) ;;
        *) test ! -e "$path" || cp -Rpu "$path" {FOLDER} ;;
    esac
done
cp -pu data/node.key {FOLDER}/data
"""
_SERVICE = """\
[Unit]
Description=Backup of the Raclette node {node}

[Service]
Type=oneshot
UMask=0077
ExecStartPre=/bin/sh copy-settings
{running}
"""
_TIMER = """\
[Unit]
Description=Hourly backup of the Raclette node {node}

[Timer]
OnCalendar=hourly

[Install]
WantedBy=timers.target
"""
_INSTALL = """\
systemctl --user link "$PWD/{name}.service"
systemctl --user enable --now "$PWD/{name}.timer"
systemctl --user start {name}.service
echo "$PWD/{folder} is renewed every hour. It has the node's key: copy it to a private place on another machine."
"""

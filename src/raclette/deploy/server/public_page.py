"""Writes the files with which a network's first node serves its web pages over HTTPS, behind the reverse proxy Caddy.

`raclette new network --page URL` calls `write_page`. The operator then runs the generated script `publish` on the
server. After a move, restore or upgrade, `renew_scripts` rewrites that script and the systemd units.
"""

import re
import subprocess
from pathlib import Path

from raclette.deploy.kept_network import PAGE_PORT_OFFSET
from raclette.deploy.local_network import write_toml
from raclette.deploy.network_folders import (
    CreatedNetwork,
    Plan,
    is_loopback,
    move_service,
    program_in_shell,
    write_service,
)
from raclette.deploy.server.backup_service import write_backup_service
from raclette.deploy.server.caddy_site import new_site
from raclette.ledgers import traits_of
from raclette.primitives.errors import ConfigError, MachineRefuses
from raclette.store.files import visible, write_file
from raclette.store.text_files import read_text, read_toml
from raclette.system.shell import quote

SCRIPT = "publish"
_STANDARD_ERROR = 2


def page_host(url: str, plan: Plan) -> str:
    """Return the host name in the option --page. Raises ConfigError."""
    match = re.fullmatch(r"https://([a-z0-9-]+(?:\.[a-z0-9-]+)+)/?", url.strip().lower())
    if match is None:
        raise ConfigError(
            f"--page {url!r}: give an HTTPS address without port or path, such as https://vote.example.org"
        )
    if not plan.machines:
        raise ConfigError("--page needs a machine that serves it; add --hosts")
    if not traits_of(plan.ledger, plan.ledger_parameters).has_pages:
        raise ConfigError(f"--page: the ledger {plan.ledger} has no pages; see `raclette docs wallet-page`")
    return match[1]


def write_page(network: CreatedNetwork, plan: Plan, host: str, home: Path) -> None:
    """Add settings, a Caddyfile, units and the script `publish` to the first node's folder.

    The network is still in a temporary folder, which will be renamed to `home`.
    """
    name, machine = network.names[0], plan.machines[0]
    folder, listen = network.folder / name, f"127.0.0.1:{machine.rpc_port + PAGE_PORT_OFFSET}"
    settings = read_toml(folder / "node.toml")
    settings["rpc"] |= {"vhosts": [host], "trusted_proxies": ["127.0.0.1"]}
    write_toml(folder / "node.toml", settings | {"wallet_page": {"listen": [listen]}})
    write_file(folder / "Caddyfile", new_site(host, listen))
    # The final path is unknown if the folder will be copied to another machine.
    service_folder = home.resolve() / name if is_loopback(machine.host) else None
    write_service(folder, name, machine.program, service_folder)
    write_backup_service(folder, name)
    write_file(folder / SCRIPT, _publish_script(folder, name), 0o600)


def node_name(folder: Path) -> str:
    """Return the name of the service in a folder of `write_page`. Raises ConfigError."""
    names = [unit.stem for unit in visible(folder, "*.service") if not unit.stem.endswith("-backup")]
    if len(names) != 1 or not (folder / "Caddyfile").is_file():
        raise ConfigError(f"{folder}: not a node folder of `new network --page`, which has a Caddyfile and one service")
    return names[0]


def site_host(folder: Path) -> str:
    """Return the host name of the pages in a folder of `write_page`. Raises ConfigError."""
    site = re.search(r"^([a-z0-9.-]+)[ ,]", read_text(folder / "Caddyfile"), re.MULTILINE)
    if site is None:
        raise ConfigError(f"{folder / 'Caddyfile'}: expected: a line that begins with the host name of the pages")
    return site[1]


def renew_scripts(folder: Path, place: Path) -> None:
    """Give a server's folder the scripts and the timer of this release, for its final `place`. Raises ConfigError."""
    name = node_name(folder)
    move_service(folder, name, place.resolve())
    write_backup_service(folder, name)
    write_file(folder / SCRIPT, _publish_script(folder, name), 0o600)


def publish(folder: Path) -> None:
    """Run the folder's script, with all its output on standard error. Raises MachineRefuses."""
    script = str(folder.resolve() / SCRIPT)
    if subprocess.run(["sh", script], stdout=_STANDARD_ERROR, check=False).returncode:
        raise MachineRefuses(f"{SCRIPT} has failed; fix the error above, and run: sh {quote(script)}")


def _publish_script(folder: Path, name: str) -> str:
    """Return the script `publish`. It only calls `raclette node publish`, so an upgrade also updates its steps."""
    program = program_in_shell(read_text(folder / f"{name}.service")) or "raclette"
    return f"""\
# Starts this node and its backups, and adds its pages to the sites of Caddy, which obtains their certificate.
cd "$(dirname "$0")" && {program} node publish .
"""

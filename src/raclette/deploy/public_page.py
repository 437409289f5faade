"""The files with which a new network's first node serves its pages over HTTPS, behind Caddy."""

import re
from pathlib import Path

from raclette.deploy.backup_service import write_backup_service
from raclette.deploy.kept_network import PAGE_PORT_OFFSET
from raclette.deploy.local_network import write_toml
from raclette.deploy.network_folders import CreatedNetwork, Plan, is_loopback, write_service
from raclette.ledgers import traits_of
from raclette.primitives.errors import ConfigError
from raclette.store.files import write_file
from raclette.store.text_files import read_toml

SCRIPT = "publish"


def page_host(url: str, plan: Plan) -> str:
    """Return the host name in the option --page. Raises ConfigError."""
    found = re.fullmatch(r"https://([a-z0-9-]+(?:\.[a-z0-9-]+)+)/?", url.strip().lower())
    if found is None:
        raise ConfigError(f"--page {url!r}: accepted: an address without port or path, as https://vote.example.org")
    if not plan.machines:
        raise ConfigError("--page needs a machine that serves it; add --hosts")
    if not traits_of(plan.ledger, plan.ledger_parameters).has_pages:
        raise ConfigError(f"--page: the ledger {plan.ledger} has no pages; see `raclette docs wallet-page`")
    return found[1]


def write_page(found: CreatedNetwork, plan: Plan, host: str, home: Path) -> None:
    """Add settings, a Caddyfile and a script to the first node's folder. `home` is the network's final folder."""
    name, machine = found.names[0], plan.machines[0]
    folder, listen = found.folder / name, f"127.0.0.1:{machine.rpc_port + PAGE_PORT_OFFSET}"
    settings = read_toml(folder / "node.toml")
    settings["rpc"] |= {"vhosts": [host], "trusted_proxies": ["127.0.0.1"]}
    write_toml(folder / "node.toml", settings | {"wallet_page": {"listen": [listen]}})
    write_file(folder / "Caddyfile", f"\n{host} {{\n    reverse_proxy {listen}\n}}\n")
    place = home.resolve() / name if is_loopback(machine.host) else None  # else it is copied to another machine
    write_service(folder, name, machine.program, place)
    backups = write_backup_service(folder, machine.program, place) if plan.founding else ""
    write_file(folder / SCRIPT, _script(host) + backups, 0o600)


def _script(host: str) -> str:
    return f"""\
# Starts this node, and adds its pages to the sites of Caddy, which obtains their certificate.
set -e
cd "$(dirname "$0")"
sites=${{CADDYFILE:-/etc/caddy/Caddyfile}}
if ! test -f "$sites"; then
    echo "$sites does not exist: install Caddy, or name its file in CADDYFILE" >&2
    exit 1
fi
sh start
if grep -qxF '{host} {{' "$sites"; then
    echo "$sites has {host} already; it must match $PWD/Caddyfile"
else
    sudo tee -a "$sites" < Caddyfile > /dev/null
fi
sudo systemctl reload caddy
echo "The pages are at https://{host}"
"""

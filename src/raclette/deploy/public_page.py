"""The files with which a new network's first node serves its pages over HTTPS, behind Caddy."""

import re
import subprocess
from pathlib import Path
from shlex import quote

from raclette.deploy import restic
from raclette.deploy.backup_service import INTERVAL_MINUTES, write_backup_service
from raclette.deploy.kept_network import PAGE_PORT_OFFSET
from raclette.deploy.local_network import write_toml
from raclette.deploy.network_folders import CreatedNetwork, Plan, is_loopback, move_service, write_service
from raclette.ledgers import traits_of
from raclette.primitives.errors import ConfigError, MachineRefuses
from raclette.store.files import visible, write_file
from raclette.store.text_files import read_text, read_toml

SCRIPT = "publish"
_STANDARD_ERROR = 2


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
    write_file(folder / "Caddyfile", _caddy_site(host, listen))
    place = home.resolve() / name if is_loopback(machine.host) else None  # else it is copied to another machine
    write_service(folder, name, machine.program, place)
    write_backup_service(folder, name)
    write_file(folder / SCRIPT, _script(name, host), 0o600)


def node_name(folder: Path) -> str:
    """Return the name of the service in a folder of `write_page`. Raises ConfigError."""
    names = [unit.stem for unit in visible(folder, "*.service") if not unit.stem.endswith("-backup")]
    if len(names) != 1 or not (folder / "Caddyfile").is_file():
        raise ConfigError(f"{folder}: expected: a folder of `new network --page`, with its Caddyfile and one service")
    return names[0]


def renew_scripts(folder: Path, place: Path) -> None:
    """Give a server's folder the scripts and the timer of this release, for its final `place`. Raises ConfigError."""
    name, site = node_name(folder), re.search(r"^([a-z0-9.-]+)[ ,]", read_text(folder / "Caddyfile"), re.MULTILINE)
    if site is None:
        raise ConfigError(f"{folder / 'Caddyfile'}: expected: a line that begins with the host name of the pages")
    move_service(folder, name, place.resolve())
    write_backup_service(folder, name)
    write_file(folder / SCRIPT, _script(name, site[1]), 0o600)


def publish(folder: Path) -> None:
    """Run the folder's script, with all its output on standard error. Raises MachineRefuses."""
    script = str(folder.resolve() / SCRIPT)
    if subprocess.run(["sh", script], stdout=_STANDARD_ERROR, check=False).returncode:
        raise MachineRefuses(f"{SCRIPT} has failed; mend the cause above, and run: sh {quote(script)}")


def _caddy_site(host: str, listen: str) -> str:
    """Return the site's block for Caddy 2.6 and later.

    The node compresses its files, and Caddy the long answers. Caddy's default of 32 idle connections is less than one
    visit opens. They end before the node's own idle timeout, since a request that crosses the node's close is lost.
    """
    return f"""
{host} {{
    encode gzip {{
        minimum_length 4096
    }}
    reverse_proxy {listen} {{
        transport http {{
            keepalive 90s
            keepalive_idle_conns_per_host 256
        }}
    }}
}}
"""


def _script(name: str, host: str) -> str:
    return f"""\
# Starts this node and its backups, and adds its pages to the sites of Caddy, which obtains their certificate.
set -e
cd "$(dirname "$0")"
sites=${{CADDYFILE:-/etc/caddy/Caddyfile}}
if ! test -f "$sites"; then
    echo "$sites does not exist: install Caddy, or name its file in CADDYFILE" >&2
    exit 1
fi
if ! test -d data/db && {{ test -e data/past.json || test -e chain.backup; }}; then
    echo "$PWD has no database, although its node has run. Restore it first: raclette docs server-backups" >&2
    exit 1
fi
sh start

systemctl --user --quiet link "$PWD/{name}-backup.service"
systemctl --user --quiet enable "$PWD/{name}-backup.timer"
systemctl --user restart {name}-backup.timer
if ! systemctl --user start {name}-backup.service; then
    journalctl --user -u {name}-backup -n 10 --no-pager -o cat >&2 || true
    echo "The backup has failed, so Caddy was not changed: see the end of its log above" >&2
    test ! -f {restic.FILE} || echo "To publish without the repository, move $PWD/{restic.FILE} away" >&2
    exit 1
fi

put_back() {{
    sudo tee "$sites" < "$before" > /dev/null
    rm "$before"
    echo "$sites is as it was. Mend the cause above, so that it can take the block in $PWD/Caddyfile" >&2
}}
if grep -qxF '{host} {{' "$sites"; then
    echo "$sites has {host} already; it must match $PWD/Caddyfile"
    sudo systemctl reload caddy
else
    before=$(mktemp)
    sudo cat "$sites" > "$before"
    trap put_back EXIT
    trap 'exit 1' HUP INT TERM
    sudo tee -a "$sites" < Caddyfile > /dev/null
    if ! sudo systemctl reload caddy; then
        sudo journalctl -u caddy -n 10 --no-pager -o cat >&2
        exit 1
    fi
    trap - EXIT
    rm "$before"
fi

echo "The pages are at https://{host}"
if test -f {restic.FILE}; then
    echo "A backup leaves this server every {INTERVAL_MINUTES} minutes."
else
    echo "No backup leaves this server. If it is lost, so is everything since your last copy of $PWD/backup."
    echo "To send one every {INTERVAL_MINUTES} minutes: raclette node backup '$PWD' --repository REPOSITORY"
    echo "More, and how to copy by hand: raclette docs server-backups"
fi
"""

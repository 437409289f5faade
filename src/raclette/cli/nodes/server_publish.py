"""Command `raclette node publish`, which a server's script `publish` runs.

A *server* is a node that offers the wallet and election pages to the public, behind the web server Caddy. The command
starts the services of the node and its backups, configures Caddy, and exports the static files for Caddy to serve.
"""

import typer

from raclette.cli.commands import examples
from raclette.cli.nodes.server_backup import NodeFolder
from raclette.cli.nodes.validators.display import say
from raclette.cli.output import Json, errors, one_line_errors, print_json
from raclette.deploy.server import restic
from raclette.deploy.server.backup import FOLDER
from raclette.deploy.server.backup_service import INTERVAL_MINUTES
from raclette.deploy.server.caddy_site import export_folder
from raclette.deploy.server.public_page import node_name, renew_scripts, site_host
from raclette.deploy.server.publishing import export_files, install_site, sites_file, start_services
from raclette.primitives.errors import MachineRefuses
from raclette.system.shell import quote
from raclette.webapp.site import StaticSite


@examples("raclette node publish shop/shop-1", "raclette node publish shop/shop-1 --json")
@one_line_errors
def publish(folder: NodeFolder, json: bool = Json) -> None:
    """Start a server's node and its backups, and let Caddy serve its pages. Repeat it after an upgrade or a move.

    It gives Caddy the pages' fixed files, and adds or renews their block in /etc/caddy/Caddyfile, or in the file that
    CADDYFILE names. Your own lines there stay. It needs sudo. See `raclette docs server-backups`.
    Exit code 1 if a step fails; Caddy's configuration is then as it was.
    """
    folder = folder.resolve()
    service_name, host = node_name(folder), site_host(folder)
    renew_scripts(folder, folder)  # the folder is already at its final path
    try:
        caddyfile = sites_file()
        start_services(folder, service_name)
        install_site(folder, host, caddyfile)
    except MachineRefuses as error:
        say(*f"error: {error}".splitlines(), to=errors)
        raise typer.Exit(1) from None
    static_folder = export_folder(caddyfile, host)
    is_exported = export_files(StaticSite().fixed_files(), static_folder)
    if not is_exported:
        say(
            f"warning: {static_folder} was not written, so the node serves those files, which is slower "
            "with many visitors.",
            to=errors,
        )
    has_repository = (folder / restic.FILE).exists()
    if json:
        print_json({"url": f"https://{host}", "exported": is_exported, "repository": has_repository})
        return
    say(f"The pages are at https://{host}")
    if has_repository:
        say(f"A backup leaves this server every {INTERVAL_MINUTES} minutes.")
    else:
        command = f"raclette node backup {quote(str(folder))} --repository REPOSITORY"
        say(
            f"No backup leaves this server. If it is lost, so is everything since your last copy of {folder / FOLDER}.",
            f"To send one every {INTERVAL_MINUTES} minutes: {command}",
            "More, and how to copy by hand: raclette docs server-backups",
        )

"""Writes the files of `raclette new network --compose`: `compose.yaml` and the build context of the image.

The context holds this installation's code, its lock file and the Dockerfile. Keys, configuration and data are mounted.
"""

import os
import shutil
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from raclette.deploy.network_folders import CreatedNetwork, Machine, is_loopback
from raclette.primitives.errors import ConfigError
from raclette.store.files import make_folder, visible, write_file
from raclette.version import MANUAL_FOLDER, software

# Number of containers in a network on one machine: the fewest with which a BFT protocol tolerates a fault.
NODES = 4
# The image's user. It runs the nodes of a network that root has created.
IMAGE_USER = 10001
# The ports that the Dockerfile sets inside each container.
RPC_INSIDE, METRICS_INSIDE = 8545, 9100
# Copied into the build context from `manual`: the folder that holds Raclette's manual, in a Git clone or a wheel.
BUILD_FILES = ("Dockerfile", "requirements/run.txt")
_PACKAGE = Path(__file__).parents[1]


def containers(name: str, port: int, rpc_port: int) -> list[Machine]:
    """Return the nodes of the network `name` on one machine. Their hosts are the names of their services."""
    return [Machine(f"{name}-{number + 1}".lower(), port, rpc_port + number) for number in range(NODES)]


def check_compose(machines: Sequence[Machine], has_tracker: bool, manual: Path) -> None:
    """Raise ConfigError if the machines cannot run in containers, or the folder `manual` lacks BUILD_FILES."""
    if has_tracker:
        raise ConfigError("--compose cannot set up a container for a tracker; run the command without --tracker")
    for machine in machines:
        if is_loopback(machine.host):
            raise ConfigError(
                f"--compose: {machine.host} would point each container to itself, so the nodes could not reach each "
                "other; give the machines' network "
                f"addresses, or omit --hosts to run {NODES} containers on this machine"
            )
    for name in BUILD_FILES:
        if not (manual / name).is_file():
            raise ConfigError(f"--compose: this installation lacks {manual / name}; install Raclette from its wheel")


def write_compose(
    network: CreatedNetwork,
    machines: Sequence[Machine],
    manual: Path,
    *,
    is_one_machine: bool,
    newcomer: Machine | None = None,
) -> None:
    """Write the Compose projects of a new network. Raises OSError.

    With `is_one_machine`, one project runs all nodes; otherwise each node's folder gets a project of its own.
    `newcomer` has the ports of a node that joins later, which always gets a separate project.
    """
    is_root = os.geteuid() == 0
    user = (IMAGE_USER, IMAGE_USER) if is_root else (os.geteuid(), os.getegid())
    services = []
    for number, (name, machine) in enumerate(zip(network.names, machines, strict=True)):
        folder = network.folder / name
        _prepare_node_folder(folder, user)
        port_offset = number if is_one_machine else sum(other.host == machine.host for other in machines[:number])
        mounted = f"./{name}" if is_one_machine else "."
        service = _service_yaml(
            name, machine, user, METRICS_INSIDE + port_offset, mounted, has_peer_port=not is_one_machine
        )
        if is_one_machine:
            services.append(service)
        else:
            _write_project(folder, name, [service], manual)
    project = network.folder.resolve().name
    if is_one_machine:
        _write_project(network.folder, project, services, manual)
    if newcomer is not None:
        _prepare_node_folder(network.folder / network.newcomer, user)
        # If all nodes share one machine, the newcomer takes the next ports, and joins their Docker network.
        port_offset = len(machines) if is_one_machine else 0
        newcomer = replace(newcomer, rpc_port=newcomer.rpc_port + port_offset)
        parts = [
            _service_yaml(
                network.newcomer, newcomer, user, METRICS_INSIDE + port_offset, ".", has_peer_port=not port_offset
            )
        ]
        parts += [f'networks: {{default: {{name: "{project.lower()}_default", external: true}}}}\n'] * is_one_machine
        _write_project(network.folder / network.newcomer, network.newcomer, parts, manual)


def _prepare_node_folder(folder: Path, user: tuple[int, int]) -> None:
    """Create the node's `data` folder, which Docker would otherwise create with root as its owner.

    If this process runs as root, also make `user` (user id, group id) the owner of the node's whole folder.
    """
    make_folder(folder / "data")
    if os.geteuid() == 0:
        for path in (folder, *folder.rglob("*")):
            os.chown(path, *user)


def _write_project(folder: Path, name: str, services: Sequence[str], manual: Path) -> None:
    context = folder / "image"
    copies = {context / file: manual / file for file in BUILD_FILES}
    for source in visible(_PACKAGE, "**/*"):  # `copytree` would go on after an error, and report it for each file
        inside = source.relative_to(_PACKAGE)
        if source.is_file() and {"__pycache__", MANUAL_FOLDER}.isdisjoint(inside.parts):
            copies[context / "src" / "raclette" / inside] = source
    for target, source in copies.items():
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(source, target)
    head = f'# Raclette {software()}: see `raclette docs containers`.\nname: "{name.lower()}"\nservices:\n'
    write_file(folder / "compose.yaml", head + "".join(services), 0o600)


def _service_yaml(
    name: str, machine: Machine, user: tuple[int, int], metrics_port: int, folder: str, *, has_peer_port: bool
) -> str:
    """Return the YAML of one node's service, which mounts `folder`."""
    uid, gid = user
    # No `ulimits`: any entry makes Podman drop its configured limits, and ask for more than it may be allowed.
    peer_port = f', "{machine.port}:{machine.port}"' if has_peer_port else ""
    return f"""\
  "{name.lower()}":
    build: ./image
    user: "${{RACLETTE_UID:-{uid}}}:${{RACLETTE_GID:-{gid}}}"
    read_only: true
    tmpfs: [/tmp]
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    init: true
    restart: unless-stopped
    stop_grace_period: 1m
    logging: {{driver: json-file, options: {{max-size: 20m, max-file: "5"}}}}
    volumes: ["{folder}:/node:ro", "{folder}/data:/node/data"]
    ports: ["127.0.0.1:{machine.rpc_port}:{RPC_INSIDE}", "127.0.0.1:{metrics_port}:{METRICS_INSIDE}"{peer_port}]
"""

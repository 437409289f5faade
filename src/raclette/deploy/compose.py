"""Files for Docker Compose in a new network: `compose.yaml` and the build context of the image.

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

# Containers of a network on one machine: the fewest that tolerate a fault under a committee protocol.
NODES = 4
# The image's user. It runs the nodes of a network that root has created.
IMAGE_USER = 10001
# The ports that the Dockerfile sets inside each container.
RPC_INSIDE, METRICS_INSIDE = 8545, 9100
# Files of the build context that the manual's folder holds, in a clone and in a wheel.
BUILD_FILES = ("Dockerfile", "requirements/run.txt")
_PACKAGE = Path(__file__).parents[1]


def containers(name: str, port: int, rpc_port: int) -> list[Machine]:
    """Return the nodes of the network `name` on one machine. Their hosts are the names of their services."""
    return [Machine(f"{name}-{number + 1}".lower(), port, rpc_port + number) for number in range(NODES)]


def check_compose(machines: Sequence[Machine], has_tracker: bool, manual: Path) -> None:
    """Raise ConfigError if the machines cannot run in containers, or the folder `manual` lacks BUILD_FILES."""
    if has_tracker:
        raise ConfigError("--compose writes no service for a tracker; accepted: without --tracker")
    for machine in machines:
        if is_loopback(machine.host):
            raise ConfigError(
                f"--compose: {machine.host} is another address in each container; accepted: addresses of machines, "
                f"or no --hosts for {NODES} containers on this one"
            )
    for name in BUILD_FILES:
        if not (manual / name).is_file():
            raise ConfigError(f"--compose: this installation lacks {manual / name}; install Raclette from its wheel")


def write_compose(
    found: CreatedNetwork,
    machines: Sequence[Machine],
    manual: Path,
    *,
    is_one_machine: bool,
    newcomer: Machine | None = None,
) -> None:
    """Write one project for all nodes, or one into each machine's folder; one more for the ports of `newcomer`.

    Raises OSError.
    """
    is_root = os.geteuid() == 0
    user = (IMAGE_USER, IMAGE_USER) if is_root else (os.geteuid(), os.getegid())
    services = []
    for number, (name, machine) in enumerate(zip(found.names, machines, strict=True)):
        folder = found.folder / name
        _hand_over(folder, user)
        earlier = number if is_one_machine else sum(other.host == machine.host for other in machines[:number])
        mounted = f"./{name}" if is_one_machine else "."
        service = _service(name, machine, user, METRICS_INSIDE + earlier, mounted, has_peer_port=not is_one_machine)
        if is_one_machine:
            services.append(service)
        else:
            _write_project(folder, name, [service], manual)
    project = found.folder.resolve().name
    if is_one_machine:
        _write_project(found.folder, project, services, manual)
    if newcomer is not None:
        _hand_over(found.folder / found.newcomer, user)
        # On the founders' machine it takes the next published ports, and joins their network.
        earlier = len(machines) if is_one_machine else 0
        newcomer = replace(newcomer, rpc_port=newcomer.rpc_port + earlier)
        parts = [_service(found.newcomer, newcomer, user, METRICS_INSIDE + earlier, ".", has_peer_port=not earlier)]
        parts += [f'networks: {{default: {{name: "{project.lower()}_default", external: true}}}}\n'] * is_one_machine
        _write_project(found.folder / found.newcomer, found.newcomer, parts, manual)


def _hand_over(folder: Path, user: tuple[int, int]) -> None:
    """Give a node's folder its `data`, which Docker would create for root; as root, give both to the image's user."""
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


def _service(
    name: str, machine: Machine, user: tuple[int, int], metrics_port: int, folder: str, *, has_peer_port: bool
) -> str:
    # No `ulimits`: any entry makes Podman drop its configured limits, and ask for more than it may be allowed.
    peer_port = f', "{machine.port}:{machine.port}"' if has_peer_port else ""
    return f"""\
  "{name.lower()}":
    build: ./image
    user: "${{RACLETTE_UID:-{user[0]}}}:${{RACLETTE_GID:-{user[1]}}}"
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

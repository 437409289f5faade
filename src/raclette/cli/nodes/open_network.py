"""Instructions that `raclette up --open` prints for people who join from other machines, as in a classroom.

`plan.open_at` lists the addresses at which those machines can reach this one, the likeliest first.
"""

from ipaddress import ip_address

from raclette.deploy.lan import own_addresses
from raclette.deploy.local_network import LocalNetwork
from raclette.deploy.sample_faucet import sample_payer
from raclette.live.addresses import host_and_port
from raclette.primitives.errors import ConfigError
from raclette.protocols import find_protocol

OPEN_WARNING = (
    "Every machine that reaches this one can join, and spend the sample accounts' money, since their keys are public."
)


def open_addresses(preferred: str) -> list[str]:
    """Return this machine's addresses for other machines, the likeliest first. Raises ConfigError if it has none."""
    addresses = list(dict.fromkeys(filter(None, (preferred, *map(str, own_addresses())))))
    if not addresses:
        raise ConfigError(
            "--open: this machine has no IPv4 address besides loopback; connect it to the others' network"
        )
    return addresses


def laptop_commands(network: LocalNetwork) -> list[str]:
    """Return the commands with which a newcomer joins and, if the chain has test money, gets some and pays."""
    protocol = find_protocol(network.plan.protocol)
    # A protocol with both proof of work (`seals`) and validators elects its committee from the miners. A laptop must
    # not mine there: once elected, it could halt the chain because of its firewall, or when its lid is closed.
    elects_miners = protocol.seals and "validators" in protocol.parameters.model_fields
    tracker = host_and_port(network.plan.open_at[0], network.tracker_port)
    join = f"raclette join {tracker} --name NAME --account NAME" + (" --no-mining" if elects_miners else "")
    if sample_payer(network.genesis, owner=b"") is None:  # the chain has no test money
        return [join]
    return [join, "raclette register NAME --from NAME --fund 10", "raclette send OTHER 2 --from NAME"]


def laptop_instructions(network: LocalNetwork) -> list[str]:
    """Return the lines about other machines; commands are indented."""
    join, *payment_commands = laptop_commands(network)
    ports = ", ".join(map(str, (network.tracker_port, *(node.port for node in network.nodes))))
    lines = [OPEN_WARNING, f"This machine's firewall must admit TCP ports {ports}."]
    if others := network.plan.open_at[1:]:
        lines.append(f"From this machine's other networks, use its address there: {', '.join(others)}.")
    if not ip_address(address := network.plan.open_at[0]).is_global:
        lines.append(f"{address} is private: from outside a cloud or router, use the public address instead.")
    lines += ["On each laptop, with a NAME of its own in lower case:", f"  {join}"]
    if payment_commands:
        lines += ["In a second terminal there, get money and pay OTHER, who has joined too:"]
    return lines + [f"  {command}" for command in payment_commands]

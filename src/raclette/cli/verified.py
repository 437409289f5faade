"""The options --verify and --fingerprint, with which a command checks a node's answers as a light client.

With --verify, the command trusts only the chain's *fingerprint*, the hash of block 0. That comes from --fingerprint or
from the wallet's *pins*, its list of trusted chains. A `ProvenClient` follows the *terms* (the periods of each
validator set) from there to a final block, and checks each answer against that block.
"""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from raclette.cli.connection import at_node, with_client
from raclette.cli.formatting import format_utc
from raclette.cli.output import console, errors, print_json
from raclette.primitives.errors import ConfigError
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.pins import Pins, parse_fingerprint

if TYPE_CHECKING:
    from raclette.wallet.proven_client import ProvenClient


Verify = Annotated[
    bool,
    typer.Option(
        "--verify",
        help="Verify the node's answer, trusting only the chain fingerprint saved in your wallet: "
        "see `raclette docs verify`.",
    ),
]
Fingerprint = Annotated[
    str | None,
    typer.Option(metavar="HASH", help="Hash of block 0 of the chain to trust (default: saved in the wallet)."),
]


def proven_client(rpc: str, wallet: Path | None, fingerprint: str | None) -> ProvenClient:
    """Return a client for the chain of --fingerprint, or else of the wallet's pins. Raises ConfigError."""
    from raclette.wallet.proven_client import ProvenClient

    given = None if fingerprint is None else parse_fingerprint(fingerprint)
    return ProvenClient(rpc, Pins(Wallet(wallet).folder), given, warn)


def warn(line: str) -> None:
    """Print a warning."""
    errors.print(f"warning: {line}", markup=False, soft_wrap=True)


@dataclass
class Reader:
    """Runs a command's reads and prints its result. After a verified `run`, `proven` describes the block."""

    rpc: str
    wallet: Path | None
    verify: bool
    fingerprint: str | None
    proven: dict[str, Any] | None = None

    def run[R](self, work: Callable[[RpcClient], Awaitable[R]]) -> R:
        """Run `work` with a client of the node; with --verify, all of its calls are proven at one block."""
        if not self.verify:
            if self.fingerprint is not None:
                raise ConfigError("--fingerprint works only with --verify; add --verify, or remove --fingerprint")
            return at_node(self.rpc, work, Wallet(self.wallet).folder)

        async def verified(client: ProvenClient) -> R:
            await client.anchor()  # selects and verifies the block
            result, header = await work(client), client.header
            self.proven = {
                "fingerprint": client.chain.terms.all[0].base.hash,  # the first term starts from block 0
                "term": client.chain.terms.at(header.number).number,
                "block": header.number,
                "blockHash": header.hash,
                "timestamp": header.timestamp,
            }
            return result

        return with_client(proven_client(self.rpc, self.wallet, self.fingerprint), verified)

    def print_json(self, result: Any, *, has_own_keys: bool = False) -> None:
        """Print a result as JSON; a verified one under `result`, beside its block.

        Set `has_own_keys` if the result's keys are user data, such as account names; see `output.print_json`.
        """
        if self.proven is None:
            print_json(result, has_own_keys=has_own_keys)
        else:
            print_json({"result": result, "verified": self.proven})

    def print_block(self) -> None:
        """Print the number and time of the proven block, if there is one."""
        if (proven := self.proven) is not None:
            block = f"block {proven['block']:,} of {format_utc(proven['timestamp'])}"
            chain = f"chain 0x{proven['fingerprint'].hex()[:16]}…"
            console.print(f"verified at {block} on {chain}; later blocks may exist", markup=False, soft_wrap=True)

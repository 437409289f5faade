"""Command `raclette chain receipt`: a file that proves a transaction offline, and its check."""

from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from raclette.chain.ledger import optional_members
from raclette.chain.transaction import EthereumTransaction
from raclette.cli.accounts.pins import Resets, read_resets
from raclette.cli.accounts.transaction import EXAMPLE_HASH, of_outputs, read_hash
from raclette.cli.commands import examples
from raclette.cli.connection import with_client
from raclette.cli.formatting import moment
from raclette.cli.output import WAITS, Json, fail, one_line_errors, print_json, print_pairs
from raclette.cli.shared_options import DEFAULT_RPC, Folder, Rpc
from raclette.cli.verified import Fingerprint, proven_client, warn
from raclette.ledgers import ledger_of, traits_of
from raclette.ledgers.traits import OUTPUTS, TREASURY
from raclette.primitives.amounts import format_amount
from raclette.primitives.currency import Currency, show_money
from raclette.primitives.errors import ConfigError, DecodeError, Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import checksum_address
from raclette.wallet.folder import Wallet
from raclette.wallet.pins import Pin, Pins, parse_fingerprint

if TYPE_CHECKING:
    from raclette.wallet.receipts import ProvenTransaction

# Bytes of a transaction's data that are shown without --json.
_DATA_SHOWN = 128


@examples(f"raclette chain receipt {EXAMPLE_HASH} --out rent.json", "raclette chain receipt --check rent.json")
@one_line_errors
def receipt(
    transaction: Annotated[str | None, typer.Argument(metavar="HASH", help="Hash of the transaction.")] = None,
    out: Annotated[Path | None, typer.Option(metavar="FILE", help="File to write the receipt to.")] = None,
    check: Annotated[Path | None, typer.Option(metavar="FILE", help="Check this receipt, without a node.")] = None,
    fingerprint: Fingerprint = None,
    reset: Resets = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Write a file that proves a final transaction offline, or check one against the pinned genesis.

    A valid receipt gives exit code 0, also if it proves that the transaction failed: read its status. An invalid one
    gives 1, and a transaction that is not final within 30 seconds gives 6.
    """
    from raclette.wallet.proven_client import fetch_receipt
    from raclette.wallet.receipts import check_receipt, read_receipt, write_receipt

    wanted = None if transaction is None else read_hash(transaction)
    if check is not None and out is None:
        given = None if fingerprint is None else parse_fingerprint(fingerprint)

        def expect(shown: bytes) -> Pin:
            pin = Pins(Wallet(wallet).folder).expect(shown, given)
            return replace(pin, resets=(*pin.resets, *read_resets(reset, shown)))

        proven = check_receipt(read_receipt(check), expect)
        if wanted not in (None, found := f"0x{keccak256(proven.raw).hex()}"):
            fail(f"{check} proves transaction {found}, not {wanted}")
    elif check is None and wanted is not None and out is not None:
        client = proven_client(rpc, wallet, fingerprint)
        try:
            document, proven = with_client(client, lambda _: fetch_receipt(client, wanted, partial(read_resets, reset)))
        except Refused as refused:
            if refused.reason != "not-final":
                raise
            fail(str(refused), WAITS)
        write_receipt(out, document)
    else:
        raise ConfigError("accepted: HASH --out FILE to write a receipt, or --check FILE to check one")
    described = _described(proven) | {"file": str(out or check)}
    if json:
        print_json(described)
    else:
        has_treasury = TREASURY in proven.rules.ledger_parameters and described["amount"] is not None
        currency = optional_members(ledger_of(proven.rules)).own_currency if has_treasury else None
        print_pairs("", _for_people(described, currency))


def _described(proven: "ProvenTransaction") -> dict[str, Any]:
    header = proven.header
    return {
        "hash": f"0x{keccak256(proven.raw).hex()}",
        "status": "succeeded" if proven.receipt.succeeded else "failed",
        "fingerprint": f"0x{proven.fingerprint.hex()}",
        "chainId": proven.rules.chain_id,
        "term": proven.term,
        "block": header.number,
        "blockHash": header.hash,
        "timestamp": header.timestamp,
        "index": proven.position,
        **dict.fromkeys(("from", "to", "amount", "data", "outputs")),
        **_contents(proven),
        "logs": [log._asdict() for log in proven.receipt.logs],
        "raw": proven.raw,
    }


def _contents(proven: "ProvenTransaction") -> dict[str, Any]:
    """Decode the transaction with this machine's ledger; without one, only its bytes are known."""
    try:
        decoded, traits = ledger_of(proven.rules).decode(proven.raw), traits_of(proven.rules.ledger)
    except (ConfigError, DecodeError, Refused) as error:
        warn(f"the transaction is proven, but not decoded: {error}")
        return {}
    if OUTPUTS in traits.capabilities:
        return {key: value for key, value in of_outputs(proven.raw, proven.rules.chain_id).items() if key != "fee"}
    detail = decoded.detail
    found = {"from": checksum_address(decoded.sender), "data": getattr(detail, "data", None) or None}
    if isinstance(detail, EthereumTransaction):
        found |= {"to": detail.to and checksum_address(detail.to), "amount": str(detail.value)}
    return found


def _for_people(found: dict[str, Any], currency: Currency | None) -> dict[str, Any]:
    data, has_failed = found["data"], found["status"] == "failed"
    shown = {
        "receipt": f"{found['file']} is valid",
        "hash": found["hash"],
        "status": found["status"],
        "chain": f"id {found['chainId']}, fingerprint {found['fingerprint']}",
        "block": f"{found['block']:,} of {moment(found['timestamp'])}, final",
        "from": found["from"],
        "to": found["to"],
        "amount": found["amount"] and show_money(int(found["amount"]), currency) + " (not transferred)" * has_failed,
        "data": f"0x{data[:_DATA_SHOWN].hex()}{'…' * (len(data) > _DATA_SHOWN)}" if isinstance(data, bytes) else None,
        "logs": len(found["logs"]) or None,
    }
    for place, output in enumerate(found["outputs"] or (), 1):
        shown[f"output {place}"] = f"{format_amount(int(output['amount']))} to {output['to']}"
    return {name: value for name, value in shown.items() if value is not None}

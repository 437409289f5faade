"""Command `raclette chain receipt`: a file that proves a transaction offline, and its check.

The file proves that a final block contains the transaction. The check starts from a *pin*: the trusted hash of block 0
(the chain's *fingerprint*), plus any *resets*, which are replacements of the validators without a vote. It yields a
`ProvenTransaction`, whose `rules` are the chain's genesis and whose `term` numbers the validator set.
"""

from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from raclette.chain.ledger import optional_members
from raclette.chain.transaction import EthereumTransaction
from raclette.cli.accounts.pins import Resets, read_resets
from raclette.cli.accounts.transaction import EXAMPLE_HASH, read_hash, utxo_fields
from raclette.cli.commands import examples
from raclette.cli.connection import with_client
from raclette.cli.formatting import format_utc
from raclette.cli.output import REFUSED, WAITS, Json, fail, one_line_errors, print_json, print_pairs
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
    """Write a file that proves a final transaction offline, or check one against a chain that the wallet trusts.

    A valid receipt gives exit code 0, or 5 if it proves that the transaction failed. An invalid one gives 1, and a
    transaction that is not final within 30 seconds gives 6.
    """
    from raclette.wallet.proven_client import fetch_receipt
    from raclette.wallet.receipts import check_receipt, read_receipt, write_receipt

    transaction_hash = None if transaction is None else read_hash(transaction)
    if check is not None and out is None:
        given = None if fingerprint is None else parse_fingerprint(fingerprint)

        def trusted_pin(receipt_chain: bytes) -> Pin:
            """Return the pin of the chain that the receipt names. Raises OtherChain if that chain is not trusted."""
            pin = Pins(Wallet(wallet).folder).expect(receipt_chain, given)
            return replace(pin, resets=(*pin.resets, *read_resets(reset, receipt_chain)))

        proven = check_receipt(read_receipt(check), trusted_pin)
        proven_hash = f"0x{keccak256(proven.raw).hex()}"
        if transaction_hash not in (None, proven_hash):
            fail(f"{check} proves transaction {proven_hash}, not {transaction_hash}")
    elif check is None and transaction_hash is not None and out is not None:
        client = proven_client(rpc, wallet, fingerprint)
        try:
            document, proven = with_client(
                client, lambda _: fetch_receipt(client, transaction_hash, partial(read_resets, reset))
            )
        except Refused as refused:
            if refused.reason != "not-final":
                raise
            fail(str(refused), WAITS)
        write_receipt(out, document)
    else:
        raise ConfigError("give either HASH --out FILE to write a receipt, or --check FILE to check one")
    described = _json_fields(proven) | {"file": str(out or check)}
    if json:
        print_json(described)
    else:
        # A chain with a treasury has a currency of its own, in which the amount is shown.
        has_treasury = TREASURY in proven.rules.ledger_parameters and described["amount"] is not None
        currency = optional_members(ledger_of(proven.rules)).own_currency if has_treasury else None
        print_pairs("", _display_fields(described, currency))
    if not proven.receipt.succeeded:
        fail("the receipt is valid, but its transaction has failed and paid nothing", REFUSED)


def _json_fields(proven: ProvenTransaction) -> dict[str, Any]:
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
        **dict.fromkeys(("from", "to", "amount", "data", "outputs")),  # None unless decoding supplies them
        **_decoded_fields(proven),
        "logs": [log._asdict() for log in proven.receipt.logs],
        "raw": proven.raw,
    }


def _decoded_fields(proven: ProvenTransaction) -> dict[str, Any]:
    """Decode the transaction with this machine's ledger; without one, only its bytes are known."""
    try:
        decoded, traits = ledger_of(proven.rules).decode(proven.raw), traits_of(proven.rules.ledger)
    except (ConfigError, DecodeError, Refused) as error:
        warn(f"the transaction is proven to be in the chain, but this machine cannot decode its fields: {error}")
        return {}
    if OUTPUTS in traits.capabilities:  # a UTXO ledger
        return {key: value for key, value in utxo_fields(proven.raw, proven.rules.chain_id).items() if key != "fee"}
    detail = decoded.detail
    fields = {"from": checksum_address(decoded.sender), "data": getattr(detail, "data", None) or None}
    if isinstance(detail, EthereumTransaction):
        fields |= {"to": detail.to and checksum_address(detail.to), "amount": str(detail.value)}
    return fields


def _display_fields(fields: dict[str, Any], currency: Currency | None) -> dict[str, Any]:
    data, has_failed = fields["data"], fields["status"] == "failed"
    shown = {
        "receipt": f"{fields['file']} is valid",
        "hash": fields["hash"],
        "status": fields["status"],
        "chain": f"id {fields['chainId']}, fingerprint {fields['fingerprint']}",
        "block": f"{fields['block']:,} of {format_utc(fields['timestamp'])}, final",
        "from": fields["from"],
        "to": fields["to"],
        "amount": fields["amount"] and show_money(int(fields["amount"]), currency) + " (not transferred)" * has_failed,
        "data": f"0x{data[:_DATA_SHOWN].hex()}{'…' * (len(data) > _DATA_SHOWN)}" if isinstance(data, bytes) else None,
        "logs": len(fields["logs"]) or None,
    }
    for number, output in enumerate(fields["outputs"] or (), 1):
        shown[f"output {number}"] = f"{format_amount(int(output['amount']))} to {output['to']}"
    return {name: value for name, value in shown.items() if value is not None}

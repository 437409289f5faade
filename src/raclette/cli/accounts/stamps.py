"""Commands `raclette file stamp` and `verify`: proof that an account had a file at a time.

`stamp` sends a transaction with the file's SHA-256 (a *stamp*), and saves a proof of it in a file (a *receipt*).
`verify` checks receipts offline, and asks a node for the file's other stamps. Both sources describe a stamp by a dict
with "author", "time", "block" and "transaction".

A receipt proves the stamp from block 0 onwards, through each change of validators. It therefore needs:

- a protocol with *terms*, periods of a known validator set. Other chains have stamps, but no receipts;
- a trusted hash of block 0, the chain's *fingerprint*: from --fingerprint, or stored in the wallet as a `Pin`;
- the user's consent (--reset FILE) to each change of validators that operators made without a vote.
"""

import glob
import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from hashlib import sha256
from itertools import count
from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.cli.accounts.pins import Resets, read_resets
from raclette.cli.commands import examples
from raclette.cli.connection import with_client
from raclette.cli.formatting import format_utc
from raclette.cli.keystores import signing_key
from raclette.cli.output import (
    USAGE,
    WAITS,
    Json,
    console,
    describe_os_error,
    exit_code,
    fail,
    one_line_errors,
    print_json,
    readable,
)
from raclette.cli.progress_bars import progress_bar
from raclette.cli.sending import Sender, report_outcome
from raclette.cli.shared_options import DEFAULT_RPC, Again, Folder, From, Id, Rpc, Wait
from raclette.cli.signing_commands import signs
from raclette.cli.verified import Fingerprint, Reader, Verify, proven_client, warn
from raclette.ledgers.traits import NAMES
from raclette.primitives.errors import ConfigError, RacletteError, Refused
from raclette.primitives.keys import checksum_address
from raclette.wallet import operations, sharing
from raclette.wallet.chain_facts import fingerprint_of
from raclette.wallet.client import RpcClient, RpcError, Unreachable
from raclette.wallet.folder import Wallet
from raclette.wallet.pins import OtherChain, Pin, Pins, parse_fingerprint
from raclette.wallet.rpc_errors import FalseAnswer
from raclette.wallet.sending import StepRecorder

File = Annotated[Path, typer.Argument(help="The file, of any size.")]
# The author's name is looked up for only this many stamps, since each lookup is a request to the node.
_NAMED_MAX = 50


@examples("raclette file stamp contract.pdf", "raclette file stamp photo.jpg --from bob --out proof.json")
@one_line_errors
@signs  # first waits for the node to catch up
def stamp(
    file: File,
    out: Annotated[
        Path | None, typer.Option("--out", "-o", metavar="FILE", help="The receipt (default: FILE.receipt.json).")
    ] = None,
    sender: From = None,
    wait: Wait = True,
    again: Again = False,
    payment_id: Id = None,
    fingerprint: Fingerprint = None,
    reset: Resets = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Record a file's SHA-256 on the chain, and write a receipt that proves author and time offline.

    Only the hash leaves this machine. An account stamps a file once: repeated, the command writes the receipt of that
    stamp. It needs the ledger community or data; see `raclette docs community`.
    """
    from raclette.wallet import stamps
    from raclette.wallet.proven_client import fetch_receipt
    from raclette.wallet.receipts import write_receipt

    sending = Sender("stamp", wallet, wait, again, payment_id, is_chain_given=fingerprint is not None)
    verifying_client = proven_client(rpc, wallet, fingerprint)
    digest = _hash_of(file)
    receipt_folder = (out or file).parent
    if wait and not (receipt_folder.is_dir() and os.access(receipt_folder, os.W_OK)):
        raise ConfigError(f"the receipt cannot be written to {receipt_folder}; give --out FILE in a writable folder")
    given = None if fingerprint is None else parse_fingerprint(fingerprint)
    key = signing_key(Wallet(wallet), sender, rpc, given)

    async def stamp_once(client: RpcClient) -> dict[str, Any]:
        """Return the outcome (its keys are in `cli.sending`) of the account's earlier stamp, or else of a new one."""
        if wait:
            await _check_receipt_chain(client, Pins(Wallet(wallet).folder), given)
        earlier = await stamps.own_stamp(client, key, digest)  # {"hash", "block"}, or None
        if out is not None and not _may_write_receipt(out, earlier["hash"] if earlier else None):
            raise ConfigError(f"{out} exists and is not this stamp's receipt; choose another file with --out")

        async def submit(keep: StepRecorder) -> dict[str, Any] | None:
            return None if earlier else await stamps.submit(client, key, digest, keep)

        # `keep` saves the transaction in the wallet. If the command is interrupted and repeated with the same digest,
        # `send` resumes that transaction. It returns {} if neither run has sent anything.
        sent = await sending.send(client, key, (digest,), submit)
        return (sent | {"succeeded": True, "sent_before": True, **earlier}) if earlier else sent

    result = sending.run(rpc, stamp_once)
    result = result | {"sha256": digest.hex(), "author": checksum_address(key.address), "receipt": None}
    if "block" not in result or not result["succeeded"]:  # still pending, or failed
        report_outcome(result, f"stamp of {readable(file.name)}", json, ["Repeat the command later for the receipt."])
        return
    try:
        fetch = partial(fetch_receipt, wanted=result["hash"], resets=partial(read_resets, reset))
        receipt_json, transaction = with_client(verifying_client, fetch)
        stamps.check_own(transaction, digest, result["author"])  # the node may have named another transaction
        path = out or _receipt_path(file, result["hash"])
        write_receipt(path, receipt_json)
        result |= {"receipt": str(path), "block": transaction.header.number, "time": transaction.header.timestamp}
    except FalseAnswer:  # a node that lies is an error of its own, not merely a missing receipt
        raise
    except (RacletteError, OSError) as error:
        _report_missing_receipt(error, result)  # returns only on a chain without receipts
    if json:
        print_json(result)
        return
    when = f" of {format_utc(result['time'])}" if result["receipt"] else ""
    before = " before," if "sent_before" in result else ""
    lines = [f"{readable(file.name)}: stamped{before} in block {result['block']}{when}", result["hash"]]
    if result["receipt"]:
        lines.append(f"receipt: {readable(result['receipt'])}")
    console.print("\n".join(lines), markup=False, soft_wrap=True)


async def _check_receipt_chain(client: RpcClient, pins: Pins, given: bytes | None) -> None:
    """Raise OtherChain if the chain has receipts, but is not the one `given` by --fingerprint or expected by `pins`."""
    with suppress(RpcError):
        await client.call("raclette_terms")  # fails on a chain without receipts
        pins.expect(await fingerprint_of(client), given, client.url)


def _report_missing_receipt(error: RacletteError | OSError, result: dict[str, Any]) -> None:
    """Warn if the chain's protocol has no receipts; for any other cause, exit with an error."""
    from raclette.rpc.errors import PRUNED  # imported late to keep --help fast

    reason = error.reason if isinstance(error, Refused) else ""
    if reason == "no-terms":
        warn(
            f"the file is stamped, but there is no receipt, so `raclette file verify` will have to ask a node; {error}"
        )
        return
    if isinstance(error, RpcError) and error.code == PRUNED:
        fail(f"block {result['block']} has the stamp {result['hash']}, but no receipt: {error}", exit_code(error))
    cause, code = (describe_os_error(error), USAGE) if isinstance(error, OSError) else (str(error), exit_code(error))
    message = f"block {result['block']} has the stamp {result['hash']}, but there is no receipt yet: {cause}"
    # WAITS is the exit code for "still pending": the stamp's block is not final yet.
    fail(
        f"{message}. The same command, run again, writes the receipt and does not stamp the file twice",
        WAITS if reason == "not-final" else code,
    )


def _hash_of(file: Path) -> bytes:
    """Return a file's SHA-256, with a progress bar. Raises ConfigError, OSError."""
    if not file.is_file():
        raise ConfigError(f"{file}: {'is a folder' if file.is_dir() else 'no such file'}; give the path of a file")
    digest = sha256()
    with progress_bar() as progress:
        mebibytes = -(-file.stat().st_size // sharing.READ_BYTES)  # rounded up; a piece is one MiB
        bar = progress.add_task("hashing, in MiB", total=mebibytes)
        for piece in sharing.read(file):
            digest.update(piece)
            progress.advance(bar)
    return digest.digest()


def _may_write_receipt(path: Path, transaction: str | None) -> bool:
    """Return whether `path` is free, or holds the receipt for the hash `transaction` (None: not yet stamped)."""
    from raclette.wallet.receipts import read_receipt

    if not os.path.lexists(path):
        return True
    try:
        found = read_receipt(path) if transaction and path.is_file() else None
    except RacletteError, OSError:
        return False
    return isinstance(found, dict) and found.get("transactionHash") == transaction


def _receipt_path(file: Path, transaction: str) -> Path:
    """Return the first of FILE.receipt.json, FILE.receipt-2.json and so on that holds no other receipt."""
    suffixes = (f"-{number}" if number > 1 else "" for number in count(1))
    names = (f"{file.name}.receipt{suffix}.json" for suffix in suffixes)
    return next(path for path in map(file.with_name, names) if _may_write_receipt(path, transaction))


@examples("raclette file verify contract.pdf", "raclette file verify photo.jpg --receipt proof.json --json")
@one_line_errors
def verify(
    file: File,
    receipt: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="Check only this receipt, without a node (default: those beside the file)."),
    ] = None,
    proves: Verify = False,  # --verify: the node must prove its answers
    fingerprint: Fingerprint = None,
    reset: Resets = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Check a file's receipts offline, and list all its stamps on the chain, earliest first.

    Either a valid receipt or a stamp on the chain is enough. Exit code 0 if the file is stamped, 1 if it is not or
    its receipt is invalid.
    """
    digest, user_wallet = _hash_of(file), Wallet(wallet)
    given = None if fingerprint is None else parse_fingerprint(fingerprint)

    def trusted_pin(receipt_chain: bytes) -> Pin:
        """Return the pin of the chain that a receipt names. Raises OtherChain if that chain is not trusted."""
        pin = Pins(user_wallet.folder).expect(receipt_chain, given)
        return replace(pin, resets=(*pin.resets, *read_resets(reset, receipt_chain)))

    receipt_files = sorted(file.parent.glob(f"{glob.escape(file.name)}.receipt*.json"))
    proven, receipts_of_other_files = _check_receipts([receipt] if receipt else receipt_files, digest, trusted_pin)
    reader = Reader(rpc, wallet, verify=proves, fingerprint=fingerprint)
    node_stamps = None  # stays None if the node is not asked or fails; [] means that it lists no stamp
    # Without --verify, the node's list could be of another chain than that of --fingerprint. Only the receipts count
    # then; if there are none, `reader.run` tells the user to add --verify.
    uses_receipts_only = receipt is not None or (given is not None and not proves and bool(receipt_files))
    if not uses_receipts_only:
        try:
            node_stamps = reader.run(lambda client: _fetch_stamps(client, digest))
        except (Unreachable, RpcError, Refused, FalseAnswer) as error:
            # Any valid receipt gives an answer without the node, unless --verify demands the node's proof.
            if not (proven or receipts_of_other_files) or proves:
                raise
            warn(f"the chain was not searched for other stamps: {error}")
    is_stamped = bool(proven or node_stamps)
    if json:
        reader.print_json({"stamped": is_stamped, "sha256": digest.hex(), "receipts": proven, "stamps": node_stamps})
    elif is_stamped:
        _print_stamps(file, digest, proven, node_stamps, user_wallet, is_verified=proves)
        reader.print_block()  # with --verify, names the block at which the list was proven
    changed = [f"{path} is the receipt of another file, or this one has changed" for path in receipts_of_other_files]
    if not is_stamped:
        absent = [] if node_stamps is None else [f"the chain has no stamp of {file} (SHA-256 {digest.hex()})"]
        fail("; ".join((*changed, *absent)))
    if not proven:
        for line in changed:
            warn(line)


def _check_receipts(
    paths: Sequence[Path], digest: bytes, trusted_pin: Callable[[bytes], Pin]
) -> tuple[list[dict[str, Any]], list[Path]]:
    """Return the stamps of this file that the receipts prove, earliest first, and the receipts of other files.

    An invalid receipt ends the command, unless another proves a stamp.
    """
    from raclette.wallet.receipts import FalseReceipt, check_receipt, read_receipt
    from raclette.wallet.stamps import stamp_in

    proven, receipts_of_other_files, faults = [], [], []
    for path in paths:
        try:
            checked = check_receipt(read_receipt(path), trusted_pin)
            found = stamp_in(checked, digest)
        except (FalseReceipt, OtherChain) as error:
            faults.append(f"{path}: {error}")
            continue
        if found is None:
            receipts_of_other_files.append(path)
        else:
            proven.append(found | {"receipt": str(path), "fingerprint": f"0x{checked.fingerprint.hex()}"})
    if faults and not proven:
        fail(faults[0])
    for fault in faults:
        warn(fault)
    return sorted(proven, key=lambda one: (one["time"], one["block"])), receipts_of_other_files


async def _fetch_stamps(client: RpcClient, digest: bytes) -> list[dict[str, Any]]:
    """Return the file's stamps at the node, the first ones with their authors' registered names."""
    from raclette.wallet.stamps import FOUND_MAX, find

    with progress_bar() as progress:
        bar = progress.add_task("searching")
        found = await find(client, digest, lambda done, total: progress.update(bar, completed=done, total=total))
    if len(found) == FOUND_MAX:
        warn(f"only the first {FOUND_MAX:,} stamps are listed")
    name_limit = _NAMED_MAX if NAMES in await operations.capabilities_of(client) else 0
    for index, one in enumerate(found):
        one["name"] = await operations.name_of(client, one["author"]) if index < name_limit else None
    return found


def _print_stamps(
    file: Path,
    digest: bytes,
    proven: list[dict[str, Any]],
    node_stamps: list[dict[str, Any]] | None,
    wallet: Wallet,
    *,
    is_verified: bool,
) -> None:
    """Print the stamps `proven` by receipts, then the node's. Only the latter can have a registered "name"."""
    wallet_names = {checksum_address(account.address): account.name for account in wallet.accounts()}

    def format_stamp(one: dict[str, Any]) -> str:
        # The ledger `data` lists a stamp by its entry, without a time or block.
        when = f"entry {one['entry']}" if "entry" in one else f"{format_utc(one['time'])}, block {one['block']}"
        name = wallet_names.get(one["author"]) or (one.get("name") and f"registered as {one['name']}")
        return f"  {when}, by {one['author']}" + (f" ({name})" if name else "")

    lines = [f"{file.name} is stamped", f"SHA-256 {digest.hex()}"]
    for one in proven:
        lines += [f"{one['receipt']} proves, on chain {one['fingerprint'][:18]}…:", format_stamp(one)]
    if node_stamps is not None:
        lines += [
            "the node lists, earliest first:" if node_stamps else "the node lists no stamp",
            *map(format_stamp, node_stamps),
        ]
    if node_stamps and not is_verified:
        lines.append("this list is unverified; --verify checks it")
    console.print("\n".join(map(readable, lines)), markup=False, soft_wrap=True)

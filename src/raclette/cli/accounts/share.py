"""Commands `raclette file share`, `get` and `unshare`: off-chain files whose hash and link are on the chain.

A file can be too large for the chain, so `share` publishes only a *record* (`SharedFile`) with its SHA-256, size and
download link. `get` can then take the bytes from any source and check them. Users name a record by its transaction's
hash or its number on the ledger (`entry`); `digest` is always the SHA-256 of a file.

The bytes go into this machine's `SharedFolder`, which its nodes serve by digest. The exception is a *direct* link, one
without a final "/": it points to a copy that the user hosts. With --for, the file is encrypted with a symmetric file
key, and the record holds that key encrypted for the author and each reader.

`at_node(rpc, work)` runs `work` with an RPC client. `@signs` makes a command wait until the node has caught up.
"""

from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.cli.commands import examples
from raclette.cli.connection import at_node
from raclette.cli.keystores import signing_key, unlocked
from raclette.cli.names import names_at
from raclette.cli.output import Json, console, one_line_errors, print_json, readable
from raclette.cli.sending import Sender, gas_price_source, report_outcome
from raclette.cli.shared_options import DEFAULT_RPC, Again, Fee, Folder, From, Id, MaxFee, Rpc, Wait
from raclette.cli.signing_commands import signs
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import address_of, checksum_address, key_and_address
from raclette.primitives.shared_file import KEYS_MAX, SharedFile
from raclette.primitives.spelling import bare
from raclette.primitives.text import sendable
from raclette.store.shared_folder import SharedFolder
from raclette.store.times import ISO_UTC, format_time
from raclette.wallet import operations, sharing
from raclette.wallet.client import RpcClient, RpcError
from raclette.wallet.download import Downloader, parse_link
from raclette.wallet.folder import Wallet
from raclette.wallet.members import current_members
from raclette.wallet.received_files import Destination

Entry = Annotated[
    str,
    typer.Argument(help="The hash that `raclette file share` printed, or the number from `raclette ledger entries`."),
]


@examples(
    "raclette file share report.pdf --link https://example.org/report.pdf",
    "raclette file share scan.dcm --for dr-huber,alice --link http://clinic.example:8545/files/",
)
@one_line_errors
@signs
def share(
    file: Annotated[Path, typer.Argument(help="The file, of any size.")],
    readers: Annotated[
        list[str] | None,
        typer.Option(
            "--for",
            help="Encrypt it for these accounts and your own: names, addresses or public keys, with commas between "
            "them (default: not encrypted).",
        ),
    ] = None,
    link: Annotated[
        str,
        typer.Option(
            help="Download URL. If it ends with /, the file's hash is appended; with --for it must end with /."
        ),
    ] = "",
    sender: From = None,
    fee: Fee = None,
    max_fee: MaxFee = None,
    wait: Wait = True,
    again: Again = False,
    payment_id: Id = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Share a file by its hash.

    Hash, size and link go on the chain; the file goes into a folder that nodes on this machine serve. With a direct
    link to the file, nothing is stored.
    """
    if not file.is_file():
        raise ConfigError(f"{file}: {'is a folder' if file.is_dir() else 'no such file'}; give the path of a file")
    sending = Sender("share", wallet, wait, again, payment_id, max_fee=max_fee)
    user_wallet, folder = Wallet(wallet), SharedFolder()
    fetch_gas_price = gas_price_source(fee)
    link = str(parse_link(link)) if link else ""
    names = [name.strip() for text in readers or () for name in text.split(",") if name.strip()]
    if readers and not names:  # such as --for "$UNSET": the file must not become public
        raise ConfigError("--for names no account; give names, addresses or public keys, with commas between them")
    if len(names) >= KEYS_MAX:  # one key is the author's
        raise ConfigError(f"--for has {len(names)} readers; accepted: at most {KEYS_MAX - 1}")
    is_direct = bool(link) and not link.endswith("/")
    if names and is_direct:
        raise ConfigError(
            "--link names a file, but everyone can read this URL on the chain, even with --for; give a folder's URL "
            "that ends with /, to which the encrypted file's hash is appended"
        )
    key = signing_key(user_wallet, sender, rpc)

    async def work(client: RpcClient) -> dict[str, Any]:
        """Store the file, encrypted if it has readers, then publish its record on the chain."""
        await sharing.require_ledger(client)
        lookup = names_at(client, user_wallet)
        public_keys = [await sharing.reader_key(client, lookup, name) for name in names]
        await current_members(client, [key_and_address(public_key)[1] for public_key in public_keys])
        chain_id = await operations.chain_id(client)
        digest, size = sharing.hash_of(file)
        is_newly_stored = False
        # The file key is derived, not random, so a repeated command produces the same encrypted bytes.
        file_key = sharing.file_key(key, chain_id, public_keys, file, digest) if names else None
        if not is_direct:
            # From here on, hash and size describe the stored bytes, which may be encrypted.
            digest, size, is_newly_stored = folder.add(sharing.stored_bytes(file, digest, file_key))
        try:
            url = link + digest if link.endswith("/") else link
            public_name = "" if file_key else sendable(file.name)  # an encrypted file has its name in the ciphertext
            record = SharedFile(digest, size, url, public_name)
            if file_key:
                record = record.with_key(file_key, author=key, readers=public_keys, chain_id=chain_id)
            price = await fetch_gas_price(client)
            # `send` recognises a repeated command by the encoded record, and then does not publish twice. To that end,
            # `keep` saves the signed transaction in the wallet.
            sent = await sending.send(
                client, key, (record.encode(),), lambda keep: sharing.publish(client, key, record, price, keep)
            )
        except Refused, RpcError, ConfigError:
            # Undo only this run's copy: an older one may belong to a published record. A retry stores it again.
            if is_newly_stored:
                folder.delete(digest)
            raise
        stored = folder.find(digest)
        file_fields = {"sha256": digest, "size": size, "link": url, "stored": None if stored is None else str(stored)}
        addresses = {name: checksum_address(address_of(one)) for name, one in zip(names, public_keys, strict=True)}
        return sent | file_fields | {"readers": addresses}

    result = at_node(rpc, work)
    hint = "" if link else "; readers on other machines need a link (--link)"
    notes = [f"stored in {readable(result['stored'])}{hint}"] if result["stored"] else []
    notes += [f"{readable(name)} is {address}" for name, address in result["readers"].items() if name != address]
    report_outcome(
        result, f"{readable(file.name)} for {readable(', '.join(names)) if names else 'all readers'}", json, notes
    )


@examples("raclette file get 12 --out scan.dcm", "raclette file get 12 --from dr-huber --private")
@one_line_errors
def get(
    entry: Entry,
    out: Annotated[
        Path | None,
        typer.Option(
            "--out",
            "-o",
            help="File or folder to write (default: the file's own name, in the current folder).",
            metavar="PATH",
        ),
    ] = None,
    link: Annotated[str, typer.Option(help="Fetch it from this address or file, and from nowhere else.")] = "",
    private: Annotated[
        bool,
        typer.Option("--private", help="Allow the recorded link to point to a private network or to this machine."),
    ] = False,
    force: Annotated[bool, typer.Option("--force", help="Overwrite a regular file that exists.")] = False,
    sender: From = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Fetch a shared file, check its size and hash, and decrypt it.

    Tries this machine, the node and the link on the chain. A file that does not match the chain's record is not
    written.
    """
    destination = Destination(out, overwrites=force)

    async def find_record(client: RpcClient) -> sharing.SignedRecord:
        return await sharing.find(client, entry)

    signed = at_node(rpc, find_record)
    sources = sharing.sources(signed.file, rpc, link)
    file_key = None
    if signed.file.keys:  # encrypted; here, `sender` (--from) is the reader's account
        reader = unlocked(Wallet(wallet), sender)
        file_key = signed.file.open_key(reader, chain_id=signed.chain_id, author=signed.author)

    async def download(_: RpcClient) -> tuple[Path, str]:
        return await sharing.fetch(signed.file, file_key, destination, sources, Downloader(allows_private=private))

    path, source = at_node(rpc, download)  # `source` names the place that had the file
    author = checksum_address(signed.author)
    if json:
        origin = {"author": author, "verified": signed.is_verified, "source": source}
        print_json({"file": str(path), "sha256": signed.file.sha256} | origin)
    elif signed.is_verified:  # the client has checked the author's signature itself
        console.print(f"{readable(path)}: as {author} shared it", markup=False, soft_wrap=True)
    else:
        caveat = f"the node names {author} as its author; to verify that, give the hash instead of the number"
        console.print(f"{readable(path)}: {caveat}", markup=False, soft_wrap=True)


@examples("raclette file unshare 12", "raclette file unshare --list")
@one_line_errors
def unshare(
    entry: Annotated[
        str | None,
        typer.Argument(help="A hash or number as for `raclette file get`, or a SHA-256 from --list (needs no node)."),
    ] = None,
    lists: Annotated[bool, typer.Option("--list", help="Show the stored files instead of deleting one.")] = False,
    rpc: Rpc = DEFAULT_RPC,
    json: bool = Json,
) -> None:
    """Delete this machine's copy of a shared file, so that its nodes no longer serve it.

    Its hash stays on the chain, and readers keep the copies that they fetched.
    """
    folder = SharedFolder()
    if lists == (entry is not None):
        raise ConfigError(
            f"file unshare got {'both' if lists else 'neither'} of ENTRY and --list; give exactly one of them"
        )
    if entry is None:
        _list_stored(folder, json)
        return

    async def find_digest(client: RpcClient) -> str:
        return (await sharing.find(client, entry)).file.sha256

    # Stored files are named by their digest. If `entry` is none of those, ask the node for the record that it names.
    stored = folder.find(bare(entry).lower())
    digest = stored.name if stored else at_node(rpc, find_digest)
    if not folder.delete(digest):
        raise ConfigError(f"{folder.path} has no file {digest}")
    if json:
        print_json({"deleted": str(folder.path / digest)})
    else:
        console.print(f"deleted {folder.path / digest}", markup=False, soft_wrap=True)


def _list_stored(folder: SharedFolder, json: bool) -> None:
    rows = []
    for path in folder.files():
        stat = path.stat()
        time = format_time(stat.st_mtime, ISO_UTC)
        rows.append({"sha256": path.name, "size": stat.st_size, "time": time})
    if json:
        print_json(rows)
    else:
        lines = [f"{row['sha256']}  {row['time']}  {row['size']:,} bytes" for row in rows]
        console.print("\n".join(lines) or f"no files in {readable(folder.path)}", markup=False, soft_wrap=True)

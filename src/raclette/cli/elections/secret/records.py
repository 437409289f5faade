"""The commands `raclette election verify` and `export`, for elections with secret ballots.

`export` writes two files. The *archive* (*.bel) is for the tool of the Belenios voting system. The *record*
(*.record.json) has the signed transactions and, if available, a proof that the chain's validators confirm them.

Both commands check the election's public data (its *board*), which gives an `Audit`. `board.status` is a dict of the
election's state at the block "height". A check can be incomplete in two independent ways:

- `Audit.lacks`: the node has pruned some of the election's blocks. It is a text on what is unchecked, or else None.
- `lacks_proof`: a record is consistent in itself, but has no validators' signatures that tie it to a chain.

A chain is identified by its *fingerprint*, the hash of block 0. `Pins` are the chains that the wallet trusts.
"""

import io
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.cli.commands import examples
from raclette.cli.connection import at_node
from raclette.cli.elections.secret.pinned import in_session
from raclette.cli.elections.secret.results import Named, print_status, report, run_audit
from raclette.cli.output import Json, fail, one_line_errors
from raclette.cli.progress_bars import progress_bar
from raclette.cli.shared_options import DEFAULT_RPC, Folder, Rpc
from raclette.cli.verified import Fingerprint, Reader, Verify, warn
from raclette.ledgers.poll.results import with_results
from raclette.ledgers.poll.secret.records import CANCELLED, VOID
from raclette.primitives.errors import ConfigError, Refused
from raclette.store.files import write_file
from raclette.store.text_files import read_bytes
from raclette.wallet import operations
from raclette.wallet.folder import Wallet
from raclette.wallet.pins import Pins, parse_fingerprint
from raclette.wallet.secret_elections.board import mismatch, read_board, verifying
from raclette.wallet.secret_elections.export import write_archive
from raclette.wallet.secret_elections.pinning import PinnedSession, provable_chain
from raclette.wallet.secret_elections.record import (
    RECORD_BYTES_MAX,
    SUFFIX,
    CheckedRecord,
    check_record,
    make_record,
    proof_of,
)
from raclette.wallet.secret_elections.session import Session
from raclette.wallet.secret_elections.verification import Audit, verify_board

_NO_PROOF_WARNING = "the record has no proof of validators: nothing confirms its times, or that it lacks no transaction"


@contextmanager
def _exit_if_invalid() -> Iterator[None]:
    """Exit with code 1 if a verification fails inside the `with` statement."""
    try:
        yield
    except Refused as refused:
        if refused.reason == "verification-failed":
            fail(str(refused))
        raise


def _checked_parts(audit: Audit) -> Iterator[str]:
    """Name the parts of the election that exist, and that the audit has checked."""

    def counted(number: int, noun: str) -> str:
        return f"{number} {noun}{'' if number == 1 else 's'}"

    status = audit.board.status
    is_uncounted = status["phase"] in (VOID, CANCELLED)
    # "election" is set once the trustees have made the election's key, in the *ceremony*.
    # "voted" counts voters; "ballots" includes repeated votes.
    yield "the ceremony" if status["election"] else "the announcement"
    if status["voted"]:
        kind_without_result = "uncounted ballot" if is_uncounted else "ballot"
        yield counted(status["voted"], "counted ballot" if status["result"] else kind_without_result)
        yield "their sum"  # still encrypted; the trustees decrypt only this
    replaced = status["ballots"] - status["voted"]
    if replaced and not audit.lacks:  # checking them needs all of the election's blocks
        yield counted(replaced, "replaced ballot")
    if audit.board.decryptions:
        yield counted(len(audit.board.decryptions), "decryption")
    if not is_uncounted:
        yield "the result" if status["result"] else "no result yet"


def _describe_audit(audit: Audit, *, lacks_proof: bool = False) -> tuple[dict[str, Any], str]:
    """Return the document for --json, and a one-line summary of what was checked."""
    status = audit.board.status
    lacks = audit.lacks
    verdict = "verified in part" if lacks else "verified"
    if lacks_proof:
        verdict, lacks = "checked only in part", _NO_PROOF_WARNING
    line = f"{status['id']} is {verdict} at block {status['height']}: {', '.join(_checked_parts(audit))}"
    return with_results(status) | {"complete": lacks is None, "lacks": lacks}, line


def _archive_of(audit: Audit) -> bytes:
    archive = io.BytesIO()
    write_archive(audit, archive)
    return archive.getvalue()


def _record_beside(archive: Path) -> Path:
    return archive.with_name(archive.name.removesuffix(".bel") + SUFFIX)


def _check_file(path: Path, pins: Pins, fingerprint: bytes | None) -> CheckedRecord:
    """Verify a record, or an archive and the record beside it. Raises Refused, ConfigError, OSError.

    An archive is valid if the record reproduces it exactly. The record may be of any chain, but may load custom modules
    only if `pins` or `fingerprint` trusts that chain.
    """
    data = read_bytes(path, size_max=RECORD_BYTES_MAX)
    archive = None
    if path.suffix == ".bel" or data.startswith(b"BELENIOS"):
        if not (record := _record_beside(path)).exists():
            raise ConfigError(
                f"{record} is missing, and the archive {path.name} alone cannot prove who sent each ballot; export "
                "again, and keep both files together"
            )
        archive = data
        data = read_bytes(record, size_max=RECORD_BYTES_MAX)
    with progress_bar() as bar:
        task = bar.add_task("verifying transactions", total=None)
        checked = check_record(
            data, pins, lambda done, count: bar.update(task, completed=done, total=count), fingerprint
        )
    if archive is not None and archive != _archive_of(checked.audit):
        raise mismatch(f"{path} fails verification: it differs from the archive of {_record_beside(path)}")
    return checked


def _verify_file(path: Path, reader: Reader, json: bool) -> None:
    """Verify a file offline and print the result. `reader` only carries the command's options."""
    pins = Pins(Wallet(reader.wallet).folder)
    fingerprint = None if reader.fingerprint is None else parse_fingerprint(reader.fingerprint)
    with _exit_if_invalid():
        audit, chain = _check_file(path, pins, fingerprint)  # `chain` is a fingerprint, or None without a proof
    note = f"the validators of chain 0x{chain.hex()} confirm it" if chain else _NO_PROOF_WARNING
    if fingerprint or reader.verify:
        is_trusted = chain is not None and (chain == fingerprint if fingerprint else pins.trusts(chain))
        if not is_trusted:
            expected = "chain of --fingerprint" if fingerprint else "pinned chains"
            fail(f"{path} is not proven to come from the {expected}: {note}")
    elif chain:
        # Anyone can make a chain that confirms an election. The election has a fingerprint of its own to compare.
        note += "; compare the election's fingerprint with the one that the trustees announced"
    result, line = _describe_audit(audit, lacks_proof=chain is None)
    if not json:
        print_status(result)
    document = (result | {"chain": chain}) if json else {}
    report(document, [line, note], json)  # prints either the document or the lines


@examples(
    "raclette election verify board",
    "raclette election verify board --rpc https://vote.example.org",
    "raclette election verify board.record.json",
)
@one_line_errors
def verify(
    election: Annotated[
        str, typer.Argument(metavar="ELECTION", help="Name of an election, or the file of its record or archive.")
    ],
    verify: Verify = False,
    fingerprint: Fingerprint = None,
    rpc: Rpc = DEFAULT_RPC,
    wallet: Folder = None,
    json: bool = Json,
) -> None:
    """Check an election with secret ballots: key, every ballot, sum, decryptions and result. A file needs no node.

    The exit code is 1 if any of them is false. It needs no account and no secret. With --verify, the validators'
    signatures also prove that the election is that of the pinned chain.
    """
    reader = Reader(rpc, wallet, verify, fingerprint)
    if "." in election or "/" in election:  # no election has such a name
        _verify_file(Path(election), reader, json)
        return
    with _exit_if_invalid():
        audit = reader.run(lambda client: run_audit(Session(client, election)))
        result, line = _describe_audit(audit)
    if json:
        reader.print_json(result)
        return
    print_status(result)
    report({}, [line], json)
    reader.print_block()  # with --verify, names the block at which the answers were proven


@examples("raclette election export board --out board.bel")
@one_line_errors
def export(
    election: Named,
    out: Annotated[Path, typer.Option("--out", metavar="FILE", help="The archive to write, named *.bel.")],
    rpc: Rpc = DEFAULT_RPC,
    json: bool = Json,
) -> None:
    """Verify an election with secret ballots, and write it as two files to keep.

    belenios-tool checks the archive. `raclette election verify` checks the record beside it, *.record.json, offline.
    """

    async def audit_and_record(session: PinnedSession) -> tuple[Audit, bytes | None, bool]:
        """Return the audit, the record (None if the audit is incomplete), and whether the record lacks the proof."""
        # `session.prover`, unless None, checks each answer against the validators' signatures. Try it on one query.
        try:
            await session.status()
        except Refused as refused:
            # After a replacement of the validators that the wallet does not know, export without their proof.
            if refused.reason != "reset-unknown":
                raise
            warn(str(refused))
            session.prover = None  # later queries are no longer proven
        # All of the state is read before the long check, during which a busy node may drop it.
        with verifying(election):  # turns errors from false or malformed data into "verification-failed"
            board = await read_board(session)
            tally = await session.ask("tally", block=hex(board.status["height"]))
            proof = None if session.prover is None else await proof_of(board, session.prover)
        audit = await run_audit(session, partial(verify_board, board))
        if audit.lacks:
            warn(
                "no record is written, since it needs all transactions of the election and this node lacks some; use "
                "a node with the full history (--rpc)"
            )
            return audit, None, False
        if proof is None:
            warn(_NO_PROOF_WARNING)
        record = make_record(audit, await operations.chain_id(session.client), proof, tally)
        # Verify the new record before it is written, trusting the chain that it was read from.
        # `terms.all[0].base` is block 0, so its hash is the fingerprint.
        chain = None if session.prover is None else session.prover.chain.terms.all[0].base.hash
        check_record(record, Pins(Wallet(None).folder), given=chain)
        return audit, record, proof is None

    with _exit_if_invalid():
        chain_hex = at_node(rpc, provable_chain)  # empty if the node cannot prove its answers
        # The pin has the form "UUID-CHAIN". With an empty UUID, any election of that name is accepted.
        audit, record, lacks_proof = in_session(rpc, election, f"-{chain_hex}", audit_and_record)
    files = {out: _archive_of(audit)} | ({_record_beside(out): record} if record else {})
    for path, content in files.items():
        write_file(path, content)
    result, line = _describe_audit(audit, lacks_proof=lacks_proof)
    written = {"file": str(out), "bytes": len(files[out]), "record": record and str(_record_beside(out))}
    file_lines = [f"wrote {path}: {len(content):,} bytes" for path, content in files.items()]
    report(result | written, [line, *file_lines], json)

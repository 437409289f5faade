"""The commands `raclette election verify` and `export`, for elections with secret ballots.

`export` writes two files. The *archive* (*.bel) is for the tool of the Belenios voting system. The *record*
(*.record.json) has the signed transactions and, if available, a proof that the chain's validators confirm them.

The *board* is the election's public data, and an `Audit` is the result of verifying it. `Audit.lacks` describes what
could not be checked, or is None. `Pins` are the chains that the wallet trusts, by *fingerprint* (genesis hash).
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
        return f"{number} {noun}{'s' * (number != 1)}"

    status = audit.board.status
    is_uncounted = status["phase"] in (VOID, CANCELLED)
    # "election" is set once the trustees have made the election's key, in the *ceremony*.
    # "voted" counts voters; "ballots" includes repeated votes.
    yield "the ceremony" if status["election"] else "the announcement"
    if status["voted"]:
        kind = "counted ballot" if status["result"] else "uncounted ballot" if is_uncounted else "ballot"
        yield counted(status["voted"], kind)
        yield "their sum"
    if (replaced := status["ballots"] - status["voted"]) and not audit.lacks:
        yield counted(replaced, "replaced ballot")
    if audit.board.decryptions:
        yield counted(len(audit.board.decryptions), "decryption")
    if not is_uncounted:
        yield "the result" if status["result"] else "no result yet"


def _describe_audit(audit: Audit, *, lacks_proof: bool = False) -> tuple[dict[str, Any], str]:
    """Return an audit's JSON and its line. `lacks_proof` is for a record without the validators' proof."""
    status = audit.board.status
    verdict, lacks = "verified in part" if audit.lacks else "verified", audit.lacks
    if lacks_proof:
        verdict, lacks = "checked only in part", _NO_PROOF_WARNING
    line = f"{status['id']} is {verdict} at block {status['height']}: {', '.join(_checked_parts(audit))}"
    return with_results(status) | {"complete": lacks is None, "lacks": lacks}, line


def _archive_of(audit: Audit) -> bytes:
    write_archive(audit, archive := io.BytesIO())
    return archive.getvalue()


def _record_beside(archive: Path) -> Path:
    return archive.with_name(archive.name.removesuffix(".bel") + SUFFIX)


def _check_file(path: Path, pins: Pins, fingerprint: bytes | None) -> CheckedRecord:
    """Verify a record, or an archive and the record beside it. Raises Refused, ConfigError, OSError."""
    data, archive = read_bytes(path, size_max=RECORD_BYTES_MAX), None
    if path.suffix == ".bel" or data.startswith(b"BELENIOS"):
        if not (record := _record_beside(path)).exists():
            raise ConfigError(f"{record} is missing, and an archive alone lacks signatures and bindings; export again")
        data, archive = read_bytes(record, size_max=RECORD_BYTES_MAX), data
    with progress_bar() as bar:
        task = bar.add_task("verifying transactions", total=None)
        checked = check_record(
            data, pins, lambda done, count: bar.update(task, completed=done, total=count), fingerprint
        )
    if archive is not None and archive != _archive_of(checked.audit):
        raise mismatch(f"{path} fails verification: it differs from the archive of {_record_beside(path)}")
    return checked


def _verify_file(path: Path, reader: Reader, json: bool) -> None:
    """Verify a file offline and print the result. --fingerprint and --verify also require a trusted chain."""
    pins = Pins(Wallet(reader.wallet).folder)
    fingerprint = None if reader.fingerprint is None else parse_fingerprint(reader.fingerprint)
    with _exit_if_invalid():
        audit, chain = _check_file(path, pins, fingerprint)  # `chain` is a fingerprint, or None without a proof
    note = f"the validators of chain 0x{chain.hex()} confirm it" if chain else _NO_PROOF_WARNING
    if fingerprint or reader.verify:
        if chain is None or not (chain == fingerprint if fingerprint else pins.trusts(chain)):
            expected = "chain of --fingerprint" if fingerprint else "pinned chains"
            fail(f"{path} is not proven for the {expected}: {note}")
    elif chain:
        note += "; compare the election's fingerprint with the one that the trustees announced"
    result, line = _describe_audit(audit, lacks_proof=chain is None)
    if not json:
        print_status(result)
    report(result | {"chain": chain} if json else {}, [line, note], json)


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
        result, line = _describe_audit(reader.run(lambda client: run_audit(Session(client, election))))
    if json:
        reader.print_json(result)
        return
    print_status(result)
    report({}, [line], json)
    reader.print_block()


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

    async def work(session: PinnedSession) -> tuple[Audit, bytes | None, bool]:
        """Return the audit, the record (None if the audit is incomplete), and whether the record lacks the proof."""
        try:
            await session.status()
        except Refused as refused:
            # After a replacement of the validators that the wallet does not know, export without their proof.
            if refused.reason != "reset-unknown":
                raise
            warn(str(refused))
            session.prover = None  # later queries are no longer proven
        # All of the state is read before the long check, during which a busy node may drop it.
        with verifying(election):
            board = await read_board(session)
            tally = await session.ask("tally", block=hex(board.status["height"]))
            proof = None if session.prover is None else await proof_of(board, session.prover)
        audit = await run_audit(session, partial(verify_board, board))
        if audit.lacks:
            warn("no record is written, since it needs all transactions")
            return audit, None, False
        if proof is None:
            warn(_NO_PROOF_WARNING)
        record = make_record(audit, await operations.chain_id(session.client), proof, tally)
        # Verify the new record before it is written. The chain's fingerprint is the hash of the block on which its
        # first validator set builds.
        chain = None if session.prover is None else session.prover.chain.terms.all[0].base.hash
        check_record(record, Pins(Wallet(None).folder), given=chain)
        return audit, record, proof is None

    with _exit_if_invalid():
        # `in_session` takes the expected election and chain as "UUID-CHAIN". Without a UUID, only the chain is fixed.
        audit, record, lacks_proof = in_session(rpc, election, f"-{at_node(rpc, provable_chain)}", work)
    files = {out: _archive_of(audit)} | ({_record_beside(out): record} if record else {})
    for path, content in files.items():
        write_file(path, content)
    result, line = _describe_audit(audit, lacks_proof=lacks_proof)
    written = {"file": str(out), "bytes": len(files[out]), "record": record and str(_record_beside(out))}
    report(
        result | written, [line, *(f"wrote {path}: {len(content):,} bytes" for path, content in files.items())], json
    )

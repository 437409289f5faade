"""The work of `raclette validators reset`, on the database of a stopped node.

Changing the validators normally needs a quorum of them, so a chain that has lost its quorum is stuck. A *reset* is the
way out: the operators impose new validators. All nodes must apply the very same reset, or the chain splits. So one node
creates it as a file, and the others import that file (spec/terms.md, TERM-41).

- A `Term` is the period of one validator set. Its `record` has its number and `seats`, the weights by validator id.
- A `Border` begins a term: `header` is the last block before it, and `record` describes it. A reset is a border
  without a quorum's certificate. Several resets share a block if the chain did not grow between them.
- `node.terms` is None only for protocols without terms, which `reset_node` refuses. Its `engine.terms` is the history:
  the `current` term, and the `borders` that have taken effect.
"""

from collections.abc import Iterator, Mapping
from pathlib import Path

from raclette.chain.header import Header
from raclette.cli.nodes.validators.display import INACTIVE, say, validator_set_lines
from raclette.cli.nodes.validators.signing import is_inactive_member
from raclette.cli.output import console, errors, print_json
from raclette.cli.prompts import confirm
from raclette.live.config import NodeConfigFile
from raclette.live.keyfile import load_or_create_key
from raclette.live.open_database import read_genesis
from raclette.live.resets import EARLIER_FIRST, read_reset, stored_resets, write_reset
from raclette.live.stopped_node import stopped_node
from raclette.node.node import Node
from raclette.primitives.errors import GIVE_UP_DATABASE, Refused, StoreRefused
from raclette.primitives.signing import Ed25519Signer
from raclette.protocols import find_protocol
from raclette.protocols.terms import Border, Term, has_terms
from raclette.rpc.methods.terms import describe_record, no_terms, reset_id
from raclette.system.locks import lock_holder, process_called

_HALT_MANUAL = "`raclette docs troubleshooting#the-chain-makes-no-blocks`"
RISK = (
    "A reset replaces the validators without their approval. Use it only if a quorum is permanently lost.",
    f"Validators that this node cannot reach may still run the chain: see {_HALT_MANUAL}.",
    "Blocks that the lost validators have finalised above block {number} are abandoned, with their transactions.",
    "If those validators return, or another node resets differently, the chain splits permanently.",
)
ONE_FILE = "Make the reset on one node only: the one whose last final block is highest. The others take its file."
SAME_AGAIN = (
    "reset {id} named the same validators at block {number}, and the chain has grown since; "
    "a second reset needs its file on every node again"
)
SAME_AS_STORED = (
    "--same keeps the validators that this database has at block {number}: after a restore, those of the backup. "
    "A key that was removed or replaced since then gets its vote back; in that case, name today's validators by id"
)
AHEAD = "This node has block {final}. It signs nothing until it has fetched block {number} from another node."
TERMS_BETWEEN = (
    "This node is in term {term}. If other resets lie between that term and this one, apply their files too."
)
_REFETCH = f"{GIVE_UP_DATABASE}; also move away any reset file that this node has made, and repeat the command"
# Advice to append to the engine's refusal, by reason code.
REMEDIES = {
    "reset-block": (
        ". The reset would abandon final blocks of this node, with their transactions, so the quorum may not be lost: "
        f"see {_HALT_MANUAL}. If this node's chain still runs, start this node as it is; the nodes with the reset must "
        "give that up. If the quorum is lost, make the reset on this node instead. For nodes that have the other "
        "reset, see `raclette docs troubleshooting#a-reset-is-half-done`"
    ),
    "reset-skips": f"; {EARLIER_FIRST}",
    "reset-term": f"; if this node has made another reset and is to give it up, {_REFETCH}",
}


def reset_node(
    settings: NodeConfigFile, seats: Mapping[bytes, int | None], file: Path | None, *, yes: bool, json: bool
) -> None:
    """Apply the reset in `file`, or else create one at the last final block. Show it, ask, store it, and report.

    `seats` maps the new validators to their weights; None keeps a validator's weight, and gives a new one weight 1. If
    `seats` is empty (--same), the validators stay as they are.
    """
    node_settings, protocol = settings.node, read_genesis(settings.node.genesis).protocol
    if not has_terms(find_protocol(protocol)):
        raise no_terms(protocol)
    if holder := lock_holder(node_settings.data_dir / "db"):
        raise StoreRefused(f"the node runs, as {process_called(holder)}; stop it first: a reset changes its database")
    signer = Ed25519Signer(load_or_create_key(settings.key_path))
    with stopped_node(
        node_settings.genesis,
        node_settings.data_dir,
        signer,
        node_settings.history_depth,
        settings.storage.options(),
        allows_gap=file is not None,  # the file may be the missing predecessor of a stored reset
    ) as node:
        assert node.terms is not None
        history = node.terms.engine.terms
        genesis_hash = node.chain.genesis.hash
        # Create or read the reset, and validate it.
        if file is None:
            _refuse_pending_reset(stored_resets(node_settings.data_dir, genesis_hash), history.current)
            reset = _new_reset(node, history.current, seats)
        else:
            reset = read_reset(file, genesis_hash)
        try:
            node.terms.engine.check_reset(reset)
        except Refused as refused:
            raise Refused(refused.reason, refused.detail + REMEDIES.get(refused.reason, "")) from None

        # Show the reset with its risks.
        is_new = reset not in history.borders  # False if the command is repeated after the reset has taken effect
        header, term = reset.header, history.current
        is_created_here = is_new and file is None
        warnings = _check_repeated_reset(node, term, reset, yes=yes) if is_created_here else []
        if is_created_here and not seats:
            warnings.append(SAME_AS_STORED.format(number=header.number))
        if is_inactive_member(settings, reset.record):  # this node gets a seat, but has `active = false`
            warnings.append(INACTIVE)
        final = node.chain.finalized.number
        new_record_json = describe_record(term, reset.record)
        # The old validators are shown for comparison only if the reset directly follows this node's term.
        old_record_json = describe_record(term, term.record) if term.precedes(reset.record) else None
        notes = [ONE_FILE] if is_created_here else []
        if final < header.number:
            notes.append(AHEAD.format(final=final, number=header.number))
        if reset.record.number > term.number + 1:
            notes.append(TERMS_BETWEEN.format(term=term.number))
        say(
            f"Reset {reset_id(reset)}: term {reset.record.number} begins above block {header.number}.",
            *validator_set_lines(new_record_json, {"0x" + signer.public_key.hex(): "this node"}, old_record_json),
            *(line.format(number=header.number) for line in RISK if is_new),
            *(f"warning: {warning}" for warning in warnings),
            *notes,
            to=errors if json else console,  # with --json, stdout carries only the result
        )
        if is_new and not yes:
            confirm("Reset the validators of this node?")

        # Store the reset as a file and in the database. The node is not running, so its clock stays at 0.
        reset_file = write_reset(node_settings.data_dir, genesis_hash, reset)
        node.reset_validators(now=0, border=reset)
        files_by_term = _write_resets_at(header, node, node_settings.data_dir)
    if json:
        result = {"status": "changed" if is_new else "already", "id": reset_id(reset), "file": str(reset_file)}
        files = [str(path) for path in files_by_term.values()]
        print_json(new_record_json | result | {"files": files, "block": f"{header.number}:0x{header.hash.hex()}"})
        return
    say(
        f"{'Stored in' if is_new else 'This reset is already in effect; its file is'} {reset_file}.",
        *_next_steps(files_by_term),
    )


def _write_resets_at(header: Header, node: Node, data_dir: Path) -> dict[int, Path]:
    """Return the files of all resets at this block, by term number and oldest first.

    This first rewrites the files of the resets that have taken effect. Deleting such a file does not undo its term, and
    the other nodes need the file to pass through that term.
    """
    assert node.terms is not None
    genesis_hash = node.chain.genesis.hash
    for border in node.terms.engine.terms.borders:
        if border.is_reset and border.header == header:
            write_reset(data_dir, genesis_hash, border)
    stored = stored_resets(data_dir, genesis_hash)
    return {reset.record.number: file for file, reset in stored.items() if reset.header == header}


def _next_steps(files: Mapping[int, Path]) -> Iterator[str]:
    """Yield the instructions that give the other nodes these resets of one block."""
    commands = [f"raclette validators reset --file {file.name} --config node.toml" for file in files.values()]
    if len(commands) == 1:
        yield f"On every other node, after stopping it: {commands[0]}"
    else:
        yield f"This block has {len(commands)} resets. On every other node, after stopping it, apply all in this order:"
        yield from (f"  {command}" for command in commands)
    yield f"Then start the nodes, and check that `raclette status` shows term {max(files)} on each."


def _new_reset(node: Node, term: Term, wanted: Mapping[bytes, int | None]) -> Border:
    """Return a reset at the last final block to the `wanted` validators, or to the present ones if that is empty.

    If the current term began with such a reset at this block, return that, so that a repeated command changes nothing.
    """
    named_seats = {node_id: wanted[node_id] or term.record.seats.get(node_id, 1) for node_id in wanted}
    seats = named_seats or term.record.seats
    opening_reset = _opening_reset_with(term, seats)
    if opening_reset is not None and opening_reset.header.hash == node.chain.finalized.hash:
        return opening_reset
    return term.reset_at(node.chain.finalized, seats)


def _opening_reset_with(term: Term, seats: Mapping[bytes, int]) -> Border | None:
    """Return the reset that began the term, if it has these seats."""
    return term.border if term.border is not None and term.border.is_reset and seats == term.record.seats else None


def _refuse_pending_reset(stored: Mapping[Path, Border], term: Term) -> None:
    """Raise Refused if a stored reset lies ahead of the node, since a new one would conflict with it."""
    for file, reset in stored.items():
        if reset.record.number > term.number:
            raise Refused(
                "reset-ahead",
                f"this node has not reached block {reset.header.number} of its reset {file} (a replacement of the "
                "validators by hand); start the node, so that it fetches the block, or, if no node has that block any "
                "more, delete this file on every node and repeat the command",
            )


def _check_repeated_reset(node: Node, term: Term, reset: Border, *, yes: bool) -> list[str]:
    """Return a warning if the current term began with a reset to the same validators.

    With --yes this raises Refused instead, because a script that runs twice would take the node out of a working chain.
    It does not refuse a sole validator, or a node without stored votes, as after a restore.
    """
    assert node.terms is not None
    opening_reset = _opening_reset_with(term, reset.record.seats)
    instance = node.terms.engine.instance  # the consensus engine of the current term
    if opening_reset is None:
        return []
    warning_text = SAME_AGAIN.format(id=reset_id(opening_reset), number=opening_reset.header.number)
    # `keys` are the database keys under which that engine has persisted its state, such as its votes.
    has_votes = instance is not None and bool(instance.keys)
    if yes and has_votes and reset.record.validators != (node.config.signer.public_key,):
        raise Refused(
            "reset-again",
            f"{warning_text}. If the chain works, just start this node; to reset the validators again, omit --yes",
        )
    return [warning_text]

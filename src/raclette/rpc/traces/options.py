"""Parsers that turn the options of geth's `debug_trace*` methods into tracers. They raise ValueError.

These JSON-RPC methods execute a transaction again and report what it did. A `Tracer` is a function that executes one
transaction and returns that report as encoded JSON. The client selects it with an object in one of two forms:

    {"tracer": "callTracer", "tracerConfig": {"withLog": true}}    a named tracer, with nested options
    {"enableMemory": true, "limit": 100}                           the opcode logger, with options at the top level

`read_object(value, names)` returns a dictionary of only those keys, matched in any letter case, so several parsers can
each pick their keys from one object. Unknown keys are ignored, as in geth. An option that is null, false, 0 or empty
counts as omitted, except for `txIndex`.
"""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from raclette.ledgers.evm.overrides import AccountOverride
from raclette.rpc.overrides import read_accounts, read_block_fields
from raclette.rpc.parameter_types import Kind, read_boolean, read_count, read_object
from raclette.rpc.traces.calls import call_tracer, selector_tracer
from raclette.rpc.traces.parity import flat_call_tracer
from raclette.rpc.traces.replay import Tracer
from raclette.rpc.traces.steps import StepOptions, step_tracer
from raclette.rpc.traces.touched import PrestateOptions, state_tracer

# geth's names of the tracers; the text of `TRACER` below says what each returns.
CALLS, STATE, FLAT, SELECTORS = "callTracer", "prestateTracer", "flatCallTracer", "4byteTracer"
# The opcode logger with its defaults, for requests that have no options.
OPCODE_TRACER: Tracer = step_tracer(StepOptions())


def _read_flags(options: Any, names: Sequence[str]) -> list[bool]:
    """Return the boolean options `names` of a JSON object, in that order; an omitted one is false."""
    options = read_object(options, names)
    flags = []
    for name in names:
        try:
            flags.append(read_boolean(options.get(name) or False))
        except ValueError as error:
            raise ValueError(f"{name}: {error}") from None
    return flags


def read_tracer(value: Any) -> Tracer:
    """Build a tracer from `tracer` and `tracerConfig`, or from the options of the opcode logger."""
    # Only the opcode logger uses these flags, but an invalid one is an error with any tracer.
    no_stack, no_storage, memory, return_data = _read_flags(
        value, ("disableStack", "disableStorage", "enableMemory", "enableReturnData")
    )
    fields = read_object(value, ("tracer", "tracerConfig", "limit"))
    name = fields.get("tracer") or ""
    options = fields.get("tracerConfig") or {}
    if name == CALLS:
        only_top, with_logs = _read_flags(options, ("onlyTopCall", "withLog"))
        return call_tracer(only_top=only_top, with_logs=with_logs)
    if name == STATE:
        diff_mode, no_code, no_slots, include_empty = _read_flags(
            options, ("diffMode", "disableCode", "disableStorage", "includeEmpty")
        )
        return state_tracer(
            PrestateOptions(changes=diff_mode, code=not no_code, storage=not no_slots, empty=include_empty)
        )
    if name == FLAT:
        # The flat list is the format of Parity, another Ethereum client. `parity_errors` selects its error texts too.
        parity_errors, precompiles = _read_flags(options, ("convertParityErrors", "includePrecompiles"))
        return flat_call_tracer(precompiles=precompiles, parity_errors=parity_errors)
    if name == SELECTORS:
        return selector_tracer  # already a `Tracer`, since it has no options
    if name:
        accepted = ", ".join(f'"{each}"' for each in (CALLS, STATE, FLAT, SELECTORS))
        raise ValueError(f"tracer: {name!r:.80} is not known here; accepted: {accepted}, or none")
    return step_tracer(
        StepOptions(
            stack=not no_stack,
            storage=not no_storage,
            memory=memory,
            returned=return_data,
            limit=read_count(fields.get("limit") or 0),  # the most opcodes to log; 0: no limit
        )
    )


class CallOptions(NamedTuple):
    """Options of `debug_traceCall`, which traces a hypothetical call on a block's state and stores nothing."""

    tracer: Tracer = OPCODE_TRACER
    # `stateOverrides`: by address, the balance, code, storage and so on that the call sees instead of the real ones.
    accounts: Mapping[bytes, AccountOverride] = {}
    # `blockOverrides`: likewise for the block's number, time and so on. The keys are fields of `SimulatedContext`.
    block: Mapping[str, Any] = {}
    # `txIndex`: the call runs just before the block's transaction with this index. None: after the whole block.
    place: int | None = None


def read_call_options(value: Any) -> CallOptions:
    """Read the options of `read_tracer` plus `stateOverrides`, `blockOverrides` and `txIndex`."""
    tracer = read_tracer(value)
    fields = read_object(value, ("stateOverrides", "blockOverrides", "txIndex"))
    index = None if fields.get("txIndex") is None else read_count(fields["txIndex"])
    accounts = read_accounts(fields.get("stateOverrides") or {})
    block = read_block_fields(fields.get("blockOverrides") or {})
    return CallOptions(tracer, accounts, block, place=index)


# The parameter types that the RPC methods declare: Kind(name, text in the reference, parser, example).
TRACER = Kind(
    "tracer",
    f'An object. `{{"tracer": "{CALLS}"}}` returns the call tree, with `onlyTopCall` and `withLog` in `tracerConfig`; '
    f'`{{"tracer": "{STATE}"}}` the accounts before the transaction, with `diffMode` what it changed (also: '
    f'`disableCode`, `disableStorage`, `includeEmpty`); `"{FLAT}"` a flat list as in `trace_transaction`; '
    f'`"{SELECTORS}"` call counts by function. Without `tracer`, each opcode is logged; options: `disableStack`, '
    "`disableStorage`, `enableMemory`, `enableReturnData`, `limit`.",
    read_tracer,
    {"tracer": CALLS},
)
CALL_OPTIONS = Kind(
    "tracer of a call",
    "A tracer, plus `stateOverrides` and `blockOverrides` (`eth_call`'s `accounts` and `fields`). With "
    "`txIndex` the call runs before that transaction instead of after the block.",
    read_call_options,
    {"tracer": CALLS},
)

"""Parsers that turn the options of geth's `debug_trace*` methods into tracers. They raise ValueError.

Each `Kind` at the end is an RPC parameter type: its name, its text in the reference, its parser and an example.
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

CALLS, STATE, FLAT, SELECTORS = "callTracer", "prestateTracer", "flatCallTracer", "4byteTracer"
# The default tracer, which logs every opcode.
OPCODE_TRACER: Tracer = step_tracer(StepOptions())


def _read_flags(options: Any, names: Sequence[str]) -> list[bool]:
    """Read the named booleans, false by default. Other fields are ignored, as in geth."""
    options = read_object(options, names)  # keeps only these keys, which match in any letter case
    flags = []
    for name in names:
        try:
            flags.append(read_boolean(options.get(name) or False))
        except ValueError as error:
            raise ValueError(f"{name}: {error}") from None
    return flags


def read_tracer(value: Any) -> Tracer:
    """Build a tracer from `tracer` and `tracerConfig`, or from the options of the opcode logger."""
    no_stack, no_storage, memory, return_data = _read_flags(
        value, ("disableStack", "disableStorage", "enableMemory", "enableReturnData")
    )
    value = read_object(value, ("tracer", "tracerConfig", "limit"))
    name, options = value.get("tracer") or "", value.get("tracerConfig") or {}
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
        parity_errors, precompiles = _read_flags(options, ("convertParityErrors", "includePrecompiles"))
        return flat_call_tracer(precompiles=precompiles, parity_errors=parity_errors)
    if name == SELECTORS:
        return selector_tracer
    if name:
        accepted = ", ".join(f'"{each}"' for each in (CALLS, STATE, FLAT, SELECTORS))
        raise ValueError(f"tracer: {name!r:.80} is not known here; accepted: {accepted}, or none")
    return step_tracer(
        StepOptions(
            stack=not no_stack,
            storage=not no_storage,
            memory=memory,
            returned=return_data,
            limit=read_count(value.get("limit") or 0),
        )
    )


class CallOptions(NamedTuple):
    """Options of `debug_traceCall`: tracer and overrides. The call runs before the transaction at index `place`."""

    tracer: Tracer = OPCODE_TRACER
    accounts: Mapping[bytes, AccountOverride] = {}
    block: Mapping[str, Any] = {}
    place: int | None = None


def read_call_options(value: Any) -> CallOptions:
    """Read the options of `read_tracer` plus `stateOverrides`, `blockOverrides` and `txIndex`."""
    tracer = read_tracer(value)
    value = read_object(value, ("stateOverrides", "blockOverrides", "txIndex"))
    accounts, block = value.get("stateOverrides") or {}, value.get("blockOverrides") or {}
    index = None if value.get("txIndex") is None else read_count(value["txIndex"])
    return CallOptions(tracer, read_accounts(accounts), read_block_fields(block), index)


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

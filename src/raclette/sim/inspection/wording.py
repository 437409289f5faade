"""Phrases for an engine's events and effects. Each follows the replica's name: "r2 receives Vote(…) from r0"."""

from contextlib import suppress
from typing import Any

from raclette.engine import effects, events
from raclette.primitives.errors import DecodeError
from raclette.primitives.units import MILLISECOND
from raclette.protocols.kit.messaging import KEPT, SAID, Speaker
from raclette.sim.inspection.values import ValueWriter


def milliseconds(delay: int) -> str:
    """Format a delay in ns."""
    return f"{delay / MILLISECOND:,.6f}".rstrip("0").removesuffix(".") + " ms"


def describe_event(event: events.Event, writer: ValueWriter) -> str:
    """Describe what an engine is told, with all fields."""
    text = writer.text
    match event:
        case events.Started():
            return "starts"
        case events.Received(_, peer, message):
            return f"receives {text(message)} from {text(peer)}"
        case events.Gathered(_, votes):
            return f"receives {text(votes)}"
        case events.BlockReceived(_, peer, block, certificate):
            source = "" if peer is None else f" from {text(peer)}"
            return f"gets {text(block)}{source}, {'with' if certificate else 'without'} a certificate"
        case events.TimerFired(_, name):
            return f"is woken by the timer {text(name)}"
        case events.Sealed(_, header):
            return f"has mined {text(header)}"
        case events.Pending(_, patient):
            return "learns that transactions wait" + (", but not for long yet" if patient else "")
    return f"handles {text(event)}"


def describe_effect(effect: effects.Effect, engine: Any, writer: ValueWriter) -> str:
    """Describe what an engine asks its host to do."""
    text = writer.text
    match effect:
        case effects.Broadcast(message):
            return f"sends {text(message)} to all validators"
        case effects.Publish(message):
            return f"sends {text(message)} to all nodes"
        case effects.Send(peer, message):
            return f"sends {text(message)} to {text(peer)}"
        case effects.Persist(key, value):
            return f"deletes the record {text(key)}" if value is None else _stores(key, value, engine, writer)
        case effects.SetTimer(name, delay):
            return f"sets the timer {text(name)} to {milliseconds(delay)}"
        case effects.CancelTimer(name):
            return f"cancels the timer {text(name)}"
        case effects.Adopt(block_hash):
            return f"makes block {text(block_hash)} its head"
        case effects.Finalize(block_hash):
            return f"finalises block {text(block_hash)}"
        case effects.Certify(block_hash):
            return f"stores a certificate of block {text(block_hash)}"
        case effects.Fetch(peer, block_hash):
            return f"asks {text(peer)} for block {text(block_hash)}"
        case effects.Accuse(peer, reason):
            return f"accuses {text(peer)} of {text(reason)}"
        case effects.Seal(header):
            return f"mines on block {text(header.parent_hash)}"
        case effects.StopSealing():
            return "stops mining"
    return f"returns {text(effect)}"


def _stores(key: bytes, value: bytes, engine: Any, writer: ValueWriter) -> str:
    """Describe a write. Only the kit's records can be decoded without knowing the protocol."""
    if isinstance(engine, Speaker) and key.startswith((SAID, KEPT)):
        decode = engine.codec.decode if key.startswith(SAID) else engine.codec.decode_record
        with suppress(DecodeError):
            return f"stores {writer.text(decode(value))}"
    name, slash, position = key.partition(b"/")
    label = writer.text(name) + (f"/{writer.text(position)}" if slash else "")
    return f"stores the record {label} ({len(value):,} bytes)"

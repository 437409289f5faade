"""Tests of the log in a person's terminal."""

import pytest
import structlog

from raclette.live.log_sentences import as_sentence


def shown(level, event, **fields):
    return as_sentence(None, level, {"level": level, "event": event, "component": "test", **fields})


def test_terminal_gets_every_warning_and_few_other_events():
    taken = shown("warning", "tracker-name-taken", name="cem", instead="cem-496dd044")
    assert taken.startswith(
        "warning: The name cem is taken by another key at the tracker, so this peer is called cem-4"
    )
    assert (
        shown("error", "node-failed", kind="KeyError", exception="a\nb") == "error: node-failed (kind: KeyError)\na\nb"
    )
    with pytest.raises(structlog.DropEvent):
        shown("info", "new-head", number=1)


def test_text_of_a_peer_stays_text():
    assert shown("info", "peer-left", name="{level}\x1b[2J\n") == r"{level}\x1b[2J\n has left."

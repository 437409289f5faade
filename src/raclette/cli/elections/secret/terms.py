"""The options that describe an election with secret ballots: questions, end, trustees and the address of its pages."""

import time
from collections.abc import Sequence
from datetime import datetime
from pathlib import Path
from typing import Annotated, Any

import typer

from raclette.cli.values import seconds_in
from raclette.ledgers.poll.belenios.ballots import Question
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import same_text
from raclette.store.text_files import read_toml
from raclette.store.times import format_time
from raclette.wallet.secret_elections.organiser import yes_no_abstain

Trustees = Annotated[
    list[str] | None,
    typer.Option("--trustee", help="A trustee's name; repeat the option. With trustees, ballots stay secret."),
]
Threshold = Annotated[
    int | None, typer.Option(min=1, help="Number of trustees needed to decrypt (default: more than half).")
]
Links = Annotated[
    Path | None,
    typer.Option("--links", metavar="FOLDER", help="The organiser's folder of links (default: ELECTION-links)."),
]
Page = Annotated[
    str | None, typer.Option(metavar="URL", help="Address at which voters reach the wallet page; links begin with it.")
]
_QUESTION_KEY_TYPES = {"text": str, "choices": list, "up_to": int, "at_least": int, "blank": bool}


def question_of(
    text: str, choices: Sequence[str] | None = None, up_to: int = 1, at_least: int = 1, blank: bool = False
) -> Question:
    """Return a question; without choices, they are Yes, No and Abstain."""
    answers = yes_no_abstain(text).answers if choices is None else tuple(map(same_text, choices))
    return Question(same_text(text), answers, at_least, up_to, blank)


def read_questions(path: Path) -> list[Question]:
    """Read the tables `[[question]]` of a TOML file. Raises ConfigError, OSError."""
    document = read_toml(path)
    tables: Any = document.get("question")
    if list(document) != ["question"] or not isinstance(tables, list) or not all(isinstance(t, dict) for t in tables):
        raise ConfigError(f"{path}: the file must contain a table [[question]] for each question, and nothing else")
    for number, table in enumerate(tables, 1):
        # The default None makes a missing "text" fail the type check.
        for key, value in ({"text": None} | table).items():
            has_texts = not isinstance(value, list) or all(isinstance(one, str) for one in value)
            if type(value) is not _QUESTION_KEY_TYPES.get(key) or not has_texts:
                problem = "is missing" if value is None else f"= {value!r:.60}"
                accepted = 'text = "…", and optionally choices = ["…", "…"], up_to = 2, at_least = 1, blank = true'
                raise ConfigError(f"{path}: question {number}: {key} {problem}; accepted: {accepted}")
    return [question_of(**table) for table in tables]


def end_of(lasting: str, until: str | None) -> int:
    """Return the end of voting in seconds since 1970. Raises ConfigError."""
    seconds, now = seconds_in(lasting), int(time.time())
    if until is None and seconds:
        return now + seconds
    if until is None or lasting != "0":
        raise ConfigError('secret ballots need one end time, such as --lasting 7days or --until "2031-05-17 18:00"')
    try:
        if ":" not in until:  # a date alone could mean its beginning or its end
            raise ValueError
        end = int(datetime.fromisoformat(until.strip().replace(" UTC", "Z")).timestamp())
    except ValueError, OverflowError:
        accepted = '"2031-05-17 18:00" in local time, or "2031-05-17 18:00+02:00"'
        raise ConfigError(f"--until {until!r}: give a date and time, such as {accepted}") from None
    if end <= now:
        raise ConfigError(f"--until {until!r} has passed; give a time after {format_time(now)}")
    return end

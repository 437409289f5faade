"""Prompts for secrets and confirmations, and those of `raclette send` for recipient, amount and message."""

import signal
import sys
from collections.abc import Sequence
from contextlib import suppress

import typer

from raclette.cli.output import errors, fail, readable
from raclette.cli.tables import print_table
from raclette.primitives.errors import ConfigError
from raclette.wallet.recipients import Payee

NOT_CONFIRMED = "not confirmed, so nothing was changed; --yes confirms without a question"


def is_terminal() -> bool:
    """Return whether standard input is a terminal."""
    return sys.stdin.isatty()


def require_terminal() -> None:
    """Raise ConfigError if standard input is not a terminal."""
    if not is_terminal():  # then `raclette send` cannot ask for its missing arguments
        raise ConfigError("send: recipient and amount are missing; use `raclette send NAME AMOUNT`")


def ask(what: str, *, is_hidden: bool = False) -> str:
    """Prompt on a terminal, or else read a line of standard input. Raises ConfigError at its end."""
    if is_terminal():
        return str(typer.prompt(what, hide_input=is_hidden, err=True))
    if not (line := sys.stdin.readline(4096)):
        raise ConfigError(f"{what}: missing; pass it as a line on standard input, or run the command in a terminal")
    return line.strip()


def confirm(question: str, refusal: str = NOT_CONFIRMED) -> None:
    """Ask on standard error, and exit with `refusal` unless the answer is yes. The default advises --yes."""
    with suppress(typer.Abort):
        if typer.confirm(question, err=True):
            return
    fail(refusal)


def ask_which(title: str, choices: Sequence[str]) -> int:
    """Show numbered choices on standard error, and ask until one is chosen; return its index."""
    numbers = [str(number) for number in range(1, len(choices) + 1)]
    for line in (f"{title}:", *(f"  {number}  {choice}" for number, choice in zip(numbers, choices, strict=True))):
        errors.print(readable(line), markup=False, soft_wrap=True)
    # Inside `asyncio.run`, Ctrl-C would only cancel the task, and leave the prompt waiting.
    handler = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        typed = ""
        while typed not in numbers:
            typed = ask(f"Which one (1 to {len(choices)})").strip()
    finally:
        signal.signal(signal.SIGINT, handler)
    return numbers.index(typed)


def choose(people: list[Payee]) -> Payee | str:
    """Show a numbered list and ask for one of it; return that row, or the name or address that was typed."""
    if people:
        rows = [
            (str(number), readable(person.name), person.address, "peer" if person.node_id else "wallet")
            for number, person in enumerate(people, 1)
        ]
        print_table("", ("", "name", "address", ""), rows, numbers=("",))
    typed = ""
    while not typed:
        typed = str(typer.prompt("To (a number, a name or an address)", prompt_suffix=": ")).strip()
    if typed.isdecimal() and 0 < int(typed) <= len(people):
        return people[int(typed) - 1]
    return typed


def ask_amount(unit: str = "coins") -> str:
    """Ask for an amount."""
    return str(typer.prompt(f"Amount ({unit})", prompt_suffix=": "))


def ask_message() -> str:
    """Ask for a message; empty if there is to be none."""
    return str(typer.prompt("Message (Enter: none)", prompt_suffix=": ", default="", show_default=False))


__all__ = ["ask", "ask_amount", "ask_message", "ask_which", "choose", "confirm", "is_terminal", "require_terminal"]

"""The preview of voters and ballot that an organiser confirms before the voters' invitation links are created."""

from collections.abc import Sequence
from typing import Annotated

import typer

from raclette.cli import prompts
from raclette.cli.elections.secret.voter import choice_instruction
from raclette.cli.summaries import print_notes
from raclette.ledgers.poll.belenios.ballots import Question
from raclette.ledgers.poll.results import abstention_note
from raclette.wallet.secret_elections.members import Member

Yes = Annotated[bool, typer.Option("--yes", help="With trustees: do not ask after the preview.")]


def ballot_lines(title: str, questions: Sequence[Question]) -> list[str]:
    """Format the ballot, with a note on which answers count as abstentions. Omit a title that repeats question 1."""
    lines = [title] * (title != questions[0].text)
    for question in questions:
        lines += [
            f"{question.text} ({choice_instruction(question)})",
            *(f"  [ ] {answer}" for answer in question.answers),
        ]
        lines.append(f"  {abstention_note(question.as_json())}")
    return lines


def confirm_links(members: Sequence[Member], terms: Sequence[str] = (), *, yes: bool) -> None:
    """Show every new voter, then the election's `terms`. On a terminal, ask unless `yes`."""
    total = f"new voters: {len(members):,}, with a total weight of {sum(one.weight for one in members):,}"
    print_notes([*(f"  {member}" for member in members), total, *filter(None, terms)])
    if prompts.is_terminal() and not yes:
        typer.confirm(
            "Later you cannot change the ballot, or replace a link that has voted. Make the links?",
            err=True,
            abort=True,
        )

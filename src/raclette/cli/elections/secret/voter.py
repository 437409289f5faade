"""Casts a secret ballot for `raclette election vote LINK`: parses the voter's choices and sends them encrypted.

`vote_secret` connects to the node twice: first to check the invitation and read `status`, the election's description
in JSON; then, once the voter has chosen, to send the ballot. The *trustees* later decrypt only the total.

- The *link* is the voter's invitation URL. It holds an account's key, and a *pin*: the ids of the election and of its
  chain, against which the node's answers are checked.
- The *credential* is a secret that signs the ballot. The first vote creates it, and changing that vote needs it.
- *Answers* are what a question offers, *choices* are what the voter types, and a *selection* has the answers' indexes.
  With the answers Ann, Bob and Cy, the choice "cy,1" gives the selection [0, 2].

A selection has `Question.least` to `Question.most` indexes. An empty one is a *blank* vote, which is valid if `least`
is 0 or `Question.blank` is set.
"""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from raclette.cli.elections.secret.pinned import in_session, warn_unless_proven
from raclette.cli.elections.secret.results import describe_next_step, report, warn_if_sample
from raclette.cli.elections.secret.secret_input import secret_in
from raclette.cli.output import errors, readable
from raclette.cli.prompts import ask
from raclette.cli.signing_commands import require_current_node
from raclette.ledgers.poll.belenios.ballots import Question
from raclette.primitives.errors import Refused
from raclette.primitives.spelling import did_you_mean, same_text
from raclette.store.files import create_file, make_folder
from raclette.wallet.folder import Wallet
from raclette.wallet.secret_elections import voter
from raclette.wallet.secret_elections.exposure import VOTERS_READ_MAX, exposure_of, read_weights
from raclette.wallet.secret_elections.links import Link
from raclette.wallet.secret_elections.session import Session


def privacy_notice(status: dict[str, Any]) -> str:
    """Return the text that a voter reads before choosing."""
    names = ", ".join(trustee["name"] for trustee in status["trustees"])
    needed = status["threshold"]
    who = f"Any {needed} of the trustees ({names}) together" if needed > 1 else f"Any one trustee ({names}) alone"
    return (
        f"Your choice is encrypted on this device. {who} could read it; they are to open only the total. The encrypted "
        "ballot stays public for ever: leaked trustee secrets or future computers could reveal it. The organiser sees "
        "whether you voted, and could use links that their owners leave unused. "
        'If yours says "already used", report it. The operator of the page could read a choice that is made in a '
        "browser. The organiser could do so with a false link: compare the fingerprint with the trustees'."
    )


async def _weight_note(session: Session, status: dict[str, Any], link: Link) -> str:
    """Return what a voter must know about weights; empty if each voter has one vote."""
    if status["weight"] == status["voters"]:  # the total weight equals the number of voters, so each weight is 1
        return ""
    weight = (await session.ask("voter", f"0x{link.key.address.hex()}"))["weight"]
    # A total can reveal the choice of a voter with a distinctive weight. `exposure` warns of that, or is empty.
    exposure = exposure_of(await read_weights(session, status, VOTERS_READ_MAX), weight)
    return f"Your vote has the weight {weight}. {exposure or 'If few vote with it, the result can reveal your choice.'}"


def _blank_words(question: Question) -> list[str]:
    """Return the words that a voter can type for a blank vote, except those that are also answers."""
    return [word for word in ("blank", "(blank)") if word not in map(str.casefold, question.answers)]


def choice_instruction(question: Question) -> str:
    """Describe how many answers a voter chooses."""
    count = str(question.most) if question.least == question.most else f"{question.least} to {question.most}"
    allows_blank = question.blank or not question.least
    blank_hint = _blank_words(question)[:1] if allows_blank else []
    comma_hint = ", separated by commas" if question.most > 1 else ""
    return ", or ".join([f"choose {count}" + comma_hint, *blank_hint])


def _allows_positions(question: Question) -> bool:
    """Return whether answers can be chosen by position. That is ambiguous if, say, answer 1 is "2 years"."""
    positions = range(1, len(question.answers) + 1)
    for position, answer in enumerate(question.answers, 1):
        if answer.isdecimal():  # a typed number then means an answer's text
            return False
        numbers_in_answer = map(int, re.findall(r"\d+", answer))
        if any(number in positions and number != position for number in numbers_in_answer):
            return False
    return True


def _answer_indexes(typed: str, question: Question) -> list[int]:
    """Return the answers that a text names: as written, ignoring case, by number from 1, or several with commas."""
    # Try the exact spelling (`str`) first, since two answers may differ only in case. `same_text` normalises Unicode.
    for normalise in (str, lambda text: same_text(text).casefold()):
        matches = [index for index, one in enumerate(question.answers) if normalise(one) == normalise(typed.strip())]
        if len(matches) == 1:
            return matches
    if _allows_positions(question) and typed.strip() in map(str, range(1, len(question.answers) + 1)):
        return [int(typed) - 1]
    if "," in typed:  # tried last, since an answer may itself contain a comma
        return [index for part in typed.split(",") for index in _answer_indexes(part, question)]
    accepted = f"{did_you_mean(typed, question.answers)}accepted: {', '.join(question.answers)}"
    raise Refused("unknown-choice", f"{question.text!r} has no choice {typed.strip()!r}; {accepted}")


def selection_of(typed: Sequence[str], question: Question) -> list[int]:
    """Return the sorted indexes of the answers that the `typed` texts choose for one question. Raises Refused."""
    if len(typed) == 1 and typed[0].strip().casefold() in _blank_words(question):
        indexes = []
    else:
        indexes = [index for one in typed for index in _answer_indexes(one, question)]
    if len(set(indexes)) < len(indexes):
        raise Refused("bad-choice", f"{question.text!r}: a choice is named twice; name each choice only once")
    is_allowed_blank = not indexes and question.blank
    if not question.least <= len(indexes) <= question.most and not is_allowed_blank:
        raise Refused("bad-choice", f"{question.text!r}: {len(indexes)} chosen; {choice_instruction(question)}")
    return sorted(indexes)


def _choose(questions: Sequence[Question], choices: Sequence[str]) -> list[list[int]]:
    """Return the selected indexes for each question, from the command's arguments or else from prompts."""
    if choices and len(questions) == 1:  # all arguments belong to the only question
        return [selection_of(choices, questions[0])]
    if choices and len(choices) != len(questions):
        message = f"{len(choices)} arguments for {len(questions)} questions"
        raise Refused(
            "bad-choice",
            f"{message}; give one argument per question, with commas between its choices, or give none and the "
            "command will ask you",
        )
    if choices:
        return [selection_of([typed], question) for typed, question in zip(choices, questions, strict=True)]
    selected = []
    for question in questions:
        has_numbers = _allows_positions(question)
        answers = (f"  {f'{at}.' if has_numbers else '-'} {one}" for at, one in enumerate(question.answers, 1))
        # `errors` is the console on standard error.
        errors.print("\n".join(map(readable, (question.text, *answers))), markup=False, soft_wrap=True)
        selected.append(selection_of([ask(choice_instruction(question).capitalize())], question))
    return selected


def vote_secret(
    node: str, link: Link, choices: Sequence[str], credential_file: Path | None, wallet: Path | None, json: bool
) -> None:
    """Check the link at the RPC URL `node`, ask for the choices unless they are given, and cast the ballot."""
    path = credential_file or Wallet(wallet).folder / "ballots" / f"credential-{link.key.address.hex()}"
    # A file that the user names must exist ("-" is standard input). The default file is absent before the first vote.
    credential = voter.read_credential(secret_in(path, "credential")) if credential_file or path.exists() else None

    async def check(session: Session) -> tuple[dict[str, Any], str]:
        checked_status = await voter.check_link(session, link, credential)
        return checked_status, await _weight_note(session, checked_status, link)

    status, weight_note = in_session(node, link.name, link.pin, check, wallet)  # checks the node against the pin
    warn_unless_proven(link.pin, "this link")  # a pin without a chain cannot prove the node's answers
    # The fingerprint is the hash of the election's definition, including its questions and its public key.
    heading = f"{status['title']} (fingerprint {status['fingerprint']})"
    for line in filter(None, (heading, privacy_notice(status), weight_note)):
        errors.print(readable(line), markup=False, soft_wrap=not errors.is_terminal)
    warn_if_sample(status)  # the organiser may be a test account, whose key is public
    selected = _choose([*map(Question.of, status["questions"])], choices)
    if credential is None:
        # Save it before sending: a ballot whose credential is lost cannot be changed.
        make_folder(path.parent)
        credential = voter.new_credential()
        create_file(path, credential + "\n")
    signing_credential = credential  # keeps the narrowed type inside the lambda
    require_current_node()  # only sets a flag, which makes the next `in_session` wait until the node has caught up
    ballot = in_session(
        node, link.name, link.pin, lambda session: voter.vote(session, link, signing_credential, selected), wallet
    )
    saved_path = None if str(path) == "-" else str(path)  # "-" means that the credential came from standard input
    lines = [f"your vote is recorded, in block {ballot.block}", f"receipt: {ballot.receipt}"]
    lines.append(f"{describe_next_step(status)}; until then you can vote again, and the last ballot counts")
    lines.append(f"ballots are counted after the end, if there are at least {status['minimum']}")
    if saved_path:
        lines.append(f"voting again needs the secret credential in {saved_path}")
    about = {"election": link.name, "fingerprint": status["fingerprint"], "credential_file": saved_path}
    report(about | ballot._asdict(), lines, json)  # prints the dictionary with --json, and otherwise the lines

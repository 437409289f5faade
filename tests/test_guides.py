"""Tests that a guide shows a task and its result first, and leaves lists of limits to the reference."""

import re

import pytest

from raclette.cli import manual

FOLDERS = {"start", "use", "operate", "contracts", "study", "extend"}
NO_GUIDES = {
    "compare-protocols": "measured results",
    "course": "exercises, which state their problem first",
    "explorer": "a tour of pages, without a command",
    "hunt-score": "measured results",
    "published-results": "measured results",
    "troubleshooting": "an index of messages",
    "versions": "promises, without a task",
}
GUIDES = [topic for topic, file in manual.topics().items() if file.parent.name in FOLDERS and topic not in NO_GUIDES]
# Sections with a long safety warning, which the reader must meet before acting.
WARNINGS = {"recover-from-a-lost-quorum", "what-the-board-should-know"}
# The most words before the first example of a page and of a section, and in a list.
PAGE_LEAD_MAX, SECTION_LEAD_MAX, LIST_MAX = 75, 50, 120

# A code block, or numbered steps.
EXAMPLE = re.compile(r"^(?:```|1\. )", re.M)
LIST = re.compile(r"(?:^- .*\n(?:  .*\n)*)+", re.M)
ENDS_WITH_COMMAND = re.compile(r"^```console\n(?:\$ .*\n)+```\s*\Z", re.M)


def words_in(text):
    """Count the words outside headings, pictures, and the rows of a table that lead to recipes."""
    return len(re.findall(r"\S*\w\S*", re.sub(r"(?m)^[#!].*|^\|.*\| \[.*#.*", "", text)))


def faults_of(page):
    """Yield each departure of a guide from the rule."""
    if not EXAMPLE.search(page) or words_in(EXAMPLE.split(page)[0]) > PAGE_LEAD_MAX:
        yield "the page does not begin with an example"
    for section in manual.sections(page):
        if section.anchor in WARNINGS:
            continue
        lead, *examples = EXAMPLE.split(section.text)
        if examples and section.level > 1 and words_in(lead) > SECTION_LEAD_MAX:
            yield f"{section.anchor}: move the explanation below the example"
        if ENDS_WITH_COMMAND.match(section.text, len(lead)):
            yield f"{section.anchor}: show or state the result"
        if any(words_in(found) > LIST_MAX for found in LIST.findall(section.text)):
            yield f"{section.anchor}: move limits and rare cases to the reference"


@pytest.mark.parametrize("topic", GUIDES)
def test_guide_begins_with_the_task(topic):
    assert list(faults_of(manual.read(topic)[1])) == []


def test_exemptions_are_needed():
    assert [topic for topic in NO_GUIDES if not any(faults_of(manual.read(topic)[1]))] == []


def test_check_finds_each_fault():
    example, prose = "```console\n$ pay\npaid\n```\n", "word " * 130 + "\n"
    start = f"# Guide\n{example}## Pay\n"
    pages = {
        start + example + prose: [],
        "# Guide\n": ["the page does not begin with an example"],
        f"# Guide\n{prose}## Pay\n{example}": ["the page does not begin with an example"],
        start + prose + example: ["pay: move the explanation below the example"],
        start + example.replace("paid\n", ""): ["pay: show or state the result"],
        f"{start}{example}- {prose}": ["pay: move limits and rare cases to the reference"],
    }
    assert [list(faults_of(page)) for page in pages] == list(pages.values())

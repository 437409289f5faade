"""Tests that spec/ matches the code: every rule is cited, and every citation names a rule."""

import re
from functools import cache
from pathlib import Path

import pytest

from raclette.protocols import PROTOCOLS

ROOT = Path(__file__).parents[2]
# What a protocol's rules begin with, and how many there are at the least: a page that cannot be read has none.
PAGES = {
    "pbft": ("PBFT", 40),
    "simplex": ("SIM", 30),
    "hotstuff": ("HS", 25),
    "mysticeti": ("MYS", 30),
    "nakamoto": ("NAK", 30),
    "ballot": ("BAL", 40),
    "senate": ("SENATE", 40),
    "hybrid": ("HYB", 30),
    "terms": ("TERM", 30),
    "belenios": ("SEC", 20),
    "mining": ("MIN", 10),
    "self-checks": ("CHECK", 8),
    "treasury": ("TRE", 17),
    "repetition": ("REP", 5),
    "relay": ("RELAY", 16),
    "forks": ("FORK", 8),
    "user-code": ("CODE", 8),
}
# The code of the pages whose rules are not all in a protocol's folder.
FOLDERS = {
    "terms": ("protocols/terms", "node/sync", "node/consensus", "cli/nodes/validators", "live"),
    "belenios": ("ledgers/poll", "wallet/secret_elections"),
    "self-checks": ("node/consensus",),
    "treasury": ("ledgers/community/treasury",),
    "repetition": ("node", "protocols"),
    "forks": ("node",),
    "user-code": ("chain", "node", "primitives", "protocols/mysticeti"),
    "relay": ("node", "chain", "live"),
}
each_page = pytest.mark.parametrize("name", PAGES)


@cache
def page(name: str) -> str:
    return (ROOT / "spec" / f"{name}.md").read_text()


def rules(name: str) -> list[str]:
    """The numbers of the page's rules, in its order."""
    return re.findall(rf"^- \*\*({PAGES[name][0]}-\d+)\*\*", page(name), re.MULTILINE)


@cache
def cited(folder: str, suffix: str = "py") -> frozenset[str]:
    """The numbers, of any protocol, that stand in files below the folder."""
    number = re.compile(rf"\b(?:{'|'.join(prefix for prefix, _ in PAGES.values())})-\d+")
    files = (ROOT / folder).rglob(f"*.{suffix}")
    return frozenset(found for path in files for found in number.findall(path.read_text()))


def cited_by(name: str) -> set[str]:
    """The protocol's numbers that its own folder cites."""
    numbers = {
        number for folder in FOLDERS.get(name, (f"protocols/{name}",)) for number in cited(f"src/raclette/{folder}")
    }
    return {number for number in numbers if number.startswith(f"{PAGES[name][0]}-")}


def test_every_protocol_has_a_page() -> None:
    pages = {path.stem for path in (ROOT / "spec").glob("*.md")} - {"README", "network"}
    assert set(PAGES) == {*PROTOCOLS, "mining", *FOLDERS} == pages


@each_page
def test_every_rule_is_cited_by_the_code_and_every_citation_is_a_rule(name: str) -> None:
    assert cited_by(name) == set(rules(name)) != set()


@pytest.mark.slow
def test_whatever_is_cited_elsewhere_is_a_rule_too() -> None:
    """Covers checkers, tests, examples and docs."""
    everywhere = cited("src") | cited("tests") | cited("examples") | cited("spec", "md") | cited("docs", "md")
    assert everywhere == {rule for name in PAGES for rule in rules(name)}


@each_page
def test_no_rule_is_numbered_twice(name: str) -> None:
    assert len(rules(name)) == len(set(rules(name))) >= PAGES[name][1]


def test_no_number_of_the_page_on_proof_of_work_is_skipped() -> None:
    """Those of the difficulty rule `ema` begin at 50."""
    numbers = sorted(int(rule.removeprefix("NAK-")) for rule in rules("nakamoto"))
    first, ema = [number for number in numbers if number < 50], [number for number in numbers if number >= 50]
    assert first == list(range(1, len(first) + 1))
    assert ema == list(range(50, 50 + len(ema)))


@pytest.mark.parametrize("name", PROTOCOLS)
def test_the_page_names_the_defaults_of_the_code(name: str) -> None:
    for key, field in PROTOCOLS[name].parameters.model_fields.items():
        assert (f"`{key}`" if field.is_required() else f"`{key}` ({field.default})") in page(name)


@each_page
def test_the_contents_of_spec_say_how_far_the_numbers_go(name: str) -> None:
    prefix = PAGES[name][0]
    last = max(int(rule.removeprefix(f"{prefix}-")) for rule in rules(name))
    folder = FOLDERS.get(name, (f"protocols/{name}",))[0]
    assert f"| {prefix}-1 to {prefix}-{last} | `src/raclette/{folder}/` |" in page("README")

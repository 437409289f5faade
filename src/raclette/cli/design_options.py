"""Options of design D (docs/project/five-designs.md), which stand for Raclette's own. No help lists them."""

from raclette.cli.commands import Words
from raclette.primitives.errors import Misuse

# For each command, the word that replaces an option and its value.
# An option of the design that a command lacks here is refused, so the testbed's own `--fan-out` maps to itself.
_SPELLINGS: dict[Words, dict[str, str]] = {
    ("up",): {"--fan-out": "--neighbours=fanout:{}", "--chain": "--start={}", "--output_dir": "--folder={}"},
    ("lab", "testbed"): {"--fan-out": "--fan-out={}", "--output_dir": "--out={}"},
    ("join",): {"--discovery": "{}"},
}
_OPTIONS = frozenset({"--inst", "--ignore-promoter"}.union(*_SPELLINGS.values()))


def with_own_options(path: Words, words: list[str]) -> list[str]:
    """Return the words after a command's name with Raclette's options for the design's. Raises Misuse."""
    if path not in _SPELLINGS:
        return words
    found, rest = [], iter(words)
    for word in rest:
        option, is_joined, value = word.partition("=")
        if option not in _OPTIONS:
            found.append(word)
            continue
        if option not in _SPELLINGS[path]:
            raise Misuse(f"`raclette {' '.join(path)}` has no option {option}; `raclette docs lpos` says what to type")
        value = value if is_joined else next(rest, "")
        if not value or value.startswith("--"):
            raise Misuse(f"{option} lacks its value; see `raclette docs lpos`")
        if option == "--discovery":
            value = _tracker_address(value)
        found.append(_SPELLINGS[path][option].format(value))
    return found


def _tracker_address(host: str) -> str:
    from raclette.deploy.network_folders import TRACKER_PORT, with_peer_port

    return with_peer_port(host, TRACKER_PORT)

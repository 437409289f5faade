"""Translates another program's option names into Raclette's own, before `app` parses the command line.

That program is "design D" of docs/project/five-designs.md, one of the systems that Raclette reproduces. Its options are
accepted as aliases, and no help lists them.
"""

from raclette.cli.commands import Words
from raclette.primitives.errors import Misuse

# Command -> the design's option -> its replacement, in which `{}` is the value. A listed command refuses the design's
# other options, so the testbed's own `--fan-out` must map to itself.
_REPLACEMENTS: dict[Words, dict[str, str]] = {
    ("up",): {"--fan-out": "--neighbours=fanout:{}", "--chain": "--start={}", "--output_dir": "--folder={}"},
    ("lab", "testbed"): {"--fan-out": "--fan-out={}", "--output_dir": "--out={}"},
    ("join",): {"--discovery": "{}"},
}
_DESIGN_OPTIONS = frozenset({"--inst", "--ignore-promoter"}.union(*_REPLACEMENTS.values()))


def with_own_options(path: Words, words: list[str]) -> list[str]:
    """Return the arguments of the command `path` with the design's options translated. Raises Misuse."""
    if path not in _REPLACEMENTS:
        return words
    translated, rest = [], iter(words)
    for word in rest:
        option, equals_sign, value = word.partition("=")
        if option not in _DESIGN_OPTIONS:
            translated.append(word)
            continue
        if option not in _REPLACEMENTS[path]:
            raise Misuse(f"`raclette {' '.join(path)}` has no option {option}; `raclette docs lpos` says what to type")
        value = value if equals_sign else next(rest, "")
        if not value or value.startswith("--"):
            raise Misuse(f"{option} needs a value; see `raclette docs lpos`")
        if option == "--discovery":
            value = _tracker_address(value)
        translated.append(_REPLACEMENTS[path][option].format(value))
    return translated


def _tracker_address(host: str) -> str:
    from raclette.deploy.network_folders import TRACKER_PORT, with_peer_port

    return with_peer_port(host, TRACKER_PORT)

"""Locale-independent decoding of user-written text, TOML and JSON, with helpful syntax errors.

People save files with any editor, and paste from web pages and word processors. This module repairs the clear cases,
and otherwise names the likely mistake:

- `decode` accepts UTF-8, UTF-16 and UTF-32, with or without a byte-order mark (BOM), and any line endings. It rejects
  other encodings, since guessing could give one file different meanings on two machines.
- `parse_toml` and `parse_json` repair odd spaces outside strings. They report curly quotes, but do not repair them.
- `with_plain_signs` repairs quotes and dashes too, in a command line: `–memo “a b”` becomes `--memo "a b"`.
- `sendable`, `check_typed` and `STEERING` let other modules deal with characters that are unsafe to encode or show.
"""

import json
import re
import tomllib
from collections.abc import Callable, Sequence
from typing import Any
from unicodedata import name as name_of_character

from raclette.primitives.errors import ConfigError

BOM_BYTES_MAX = 4
_BOM = "\ufeff"
# Spaces that web pages and word processors put where a plain one was meant, and characters without any width.
_ODD_SPACES = "\u00a0\u1680\u2000-\u200b\u202f\u205f\u2060\u3000\ufeff"
# Replacements for the zero-width characters among them; all others become a plain space.
_PLAIN_SPACE = {"\u200b": "", "\u2060": "", _BOM: ""}
# Quoted text and comments, which stay unchanged. For TOML: multi-line strings in double and in single quotes, one-line
# strings likewise, and comments. Closing quotes are optional and `++` and `*+` never backtrack, so that an unclosed
# string is scanned only once.
_QUOTED = {
    "TOML": r'"""(?:[^\\]|\\.)*?(?:"""|\Z)|'
    r"'''.*?(?:'''|\Z)|"
    r'"(?:[^"\\\n]++|\\.)*+"?|'
    r"'[^'\n]*+'?|"
    r"#[^\n]*",
    "JSON": r'"(?:[^"\\]++|\\.)*+"?',
    "shell": r'"(?:[^"\\]++|\\.)*+"?|' r"'[^']*+'?",
}
# By syntax, a pattern for quoted text (group 1) or an odd space outside it (group 2). It and `_TYPOGRAPHY` are compiled
# only on use, because every command imports this module at its start.
_QUOTED_OR_ODD_SPACE = {syntax: f"(?s)({quoted})|([{_ODD_SPACES}])" for syntax, quoted in _QUOTED.items()}
_CURLY_QUOTES = "“”„‟‘’‚‛«»"
# What word processors do to a shell line. The alternatives, in order: an argument in ASCII quotes, which is kept; one
# in curly double quotes; in mixed double quotes; in curly or mixed single quotes; a dash before an option or number.
# "Mixed" pairs an ASCII quote with a curly one. `(?<!\S)` and `(?!\S)` demand whitespace or the line's edge, so an
# apostrophe inside a word is no quote. `option` only looks ahead, and is not replaced.
_TYPOGRAPHY = (
    r"""(?<!\S)(?:"(?:[^"\\]|\\.)*"|'[^']*')(?!\S)"""
    r"""|(?<!\S)[“”„‟«»](?P<double>[^“”„‟«»]*)[“”‟«»](?!\S)"""
    r"""|(?<!\S)["“”„‟«»](?P<mixed>[^"“”„‟«»]*)["“”‟«»](?!\S)"""
    r"""|(?<!\S)['‘’‚‛](?P<single>.*?)['’‘‛](?!\S)"""
    r"""|(?<!\S)(?P<dash>[‐‑‒–—―−])(?=(?P<option>[A-Za-z][\w-]*|\d))"""
)
# The position that `tomllib` appends to an error message.
_POSITION = re.compile(r"\s*\(at (?:line (\d+), column (\d+)|end of document)\)")
# Characters at which the JSON parser stops, and the likely cause.
_JSON_CAUSES = {
    "#": "comments are not allowed",
    "/": "comments are not allowed",
    "'": 'strings need double quotes, as "text"',
    "`": "remove the Markdown fence (```)",
}
# Likewise for TOML: (a part of `tomllib`'s message, or "" for any; a regex for the text from the error's position on;
# the likely cause). The first matching row wins.
_TOML_CAUSES = (
    ("", "`", _JSON_CAUSES["`"]),
    ("", r"//|;", "a comment begins with #"),
    ("Invalid statement", r"\{", "this is JSON, or a part of it"),
    ("Expected '='", ":", "use = between key and value, not :"),
    ("Invalid value", r"(?i:true|false)\b", "true and false must be lower case"),
    ("Invalid value", r"[A-Za-z_~/$@*]", 'strings need quotes, as "text"'),
    ("Expected newline", r"[.:/@-]", 'strings need quotes, as "text"'),
)
# Characters that steer the display of text: controls, line separators and bidirectional overrides; also surrogates. The
# ranges are explicit, so they do not depend on this Python's Unicode version. Never change them: `ledgers/poll` rejects
# transactions by this pattern, and nodes with different patterns would disagree.
STEERING = re.compile("[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\ud800-\udfff]")
# With half as many, a node could find a key that looks like another's.
_LABEL_DIGITS = 16
# JSON that people write has a handful of levels. The parser recurses in C, and where a library has raised the recursion
# limit (py_ecc does), deep nesting overflows the stack and kills the process instead of raising.
JSON_DEPTH_MAX = 64
# Captures the next bracket of JSON text that is outside strings, or the empty string at the end.
_BRACKETS = re.compile(r'(?:[^"\[\]{}]++|"[^"\\]*+(?:\\.[^"\\]*+)*+\\?(?:"|\Z))*+([\[\]{}]|\Z)', re.DOTALL)


class TextError(ConfigError):
    """Unreadable text. `said` is the cause, `line` counts from 1 (0: unknown), and `file` may be empty."""

    def __init__(self, said: str, line: int = 0, file: str = "") -> None:
        where = [file] if file else []
        super().__init__(": ".join([*where, f"line {line}", said] if line else [*where, said]))
        self.said, self.line, self.file = said, line, file

    def within(self, file: str) -> TextError:
        """Return the same error with a file name."""
        return TextError(self.said, self.line, file)


def decode(data: bytes) -> str:
    """Decode a text file's bytes and normalise line endings to line feeds. Raises TextError."""
    try:
        text = data.decode(json.detect_encoding(data))
    except UnicodeDecodeError as error:
        raise _not_utf8_error(data, error.start) from None
    if "\0" in text:  # no text at all
        raise _not_utf8_error(data, data.find(0))
    text = text.replace("\r\n", "\n").replace("\r", "\n")
    return text.replace("\n" + _BOM, "\n")  # concatenated files have a byte-order mark before each part


def _not_utf8_error(data: bytes, position: int) -> TextError:
    if data.startswith(b"PK\x03\x04"):  # a ZIP archive, such as .xlsx
        return TextError("is a workbook or another archive; save its content as a text file")
    line = len((data[:position] + b".").splitlines())  # the dot stands for the bad byte, which may begin a line
    return TextError(f"not UTF-8 (line {line}): save it as UTF-8")


def sendable(text: str) -> str:
    """Replace lone surrogates, which JSON allows and UTF-8 does not, with question marks."""
    return text if text.isascii() else text.encode(errors="replace").decode()


def node_label(node_id: str, name: str) -> str:
    """Label a node by the start of its id in hex, and by its name in quotes: any node can take another's name."""
    digits = node_id.removeprefix("0x")[:_LABEL_DIGITS]
    return f"{digits} {json.dumps(name, ensure_ascii=False)}" if name else digits


def check_typed(text: str) -> None:
    """Raise TextError, without quoting the text, if an argument or environment variable was not valid UTF-8.

    Python represents invalid bytes there as lone surrogates, which `encode` rejects.
    Guessing the intended characters could pay, publish or encrypt something unintended.
    """
    try:
        text.encode()
    except UnicodeEncodeError:
        raise TextError("not UTF-8 text: the terminal or script it comes from has another encoding") from None


def parse_toml(text: str) -> dict[str, Any]:
    """Parse TOML. Raises TextError with the line."""
    text = with_plain_spaces(text, "TOML")
    try:
        return tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        raise _toml_error(text, str(error)) from None
    except ValueError:  # Python reads no number of more than 4,300 digits
        raise TextError("invalid TOML: a number is too long") from None
    except RecursionError:
        raise TextError("invalid TOML: nested too deeply") from None


def _toml_error(text: str, message: str) -> TextError:
    """Convert a `tomllib` error, naming the likely cause where its message would mislead."""
    position = _POSITION.search(message)
    message = message.replace(position[0], "") if position else message
    if position is None or position[1] is None:  # no line is named, so report the last
        return TextError(f"invalid TOML: {message}", text.count("\n") + 1)
    line, column = int(position[1]), int(position[2])
    line_text = text.split("\n")[line - 1]
    culprit = line_text[column - 1 : column]
    if not culprit:  # the error is at the line's end: a curly quote may have been meant to close a string
        culprit = next((character for character in line_text if character in _CURLY_QUOTES), "")
    # Probably a Windows path in double quotes, such as "C:\Users", whose backslashes TOML reads as escapes.
    if "\\" in line_text and ("hex value" in message or "Unescaped" in message):
        message = f"{message}; a path with backslashes goes in single quotes, or has / instead"
    rest = line_text[column - 1 :]
    cause = next((cause for part, regex, cause in _TOML_CAUSES if part in message and re.match(regex, rest)), message)
    return TextError(_describe_non_ascii(culprit) or f"invalid TOML: {cause}", line)


def parse_json(
    text: str,
    pairs: Callable[[list[tuple[str, Any]]], Any] | None = None,
    depth_max: int = JSON_DEPTH_MAX,
    number: Callable[[str], Any] | None = None,
    constant: Callable[[str], Any] | None = None,
) -> Any:
    """Parse JSON. Raises TextError with the line.

    The hooks are those of `json.loads`: `pairs` for objects, `number` for numbers, `constant` for NaN and infinity.
    """
    if not text.strip(" \t\r\n" + _BOM + "\u00a0"):
        raise TextError("is empty; the text must be JSON")
    check_depth(text, depth_max)
    text = with_plain_spaces(text, "JSON")
    try:
        return json.loads(text, object_pairs_hook=pairs, parse_int=number, parse_float=number, parse_constant=constant)
    except json.JSONDecodeError as error:
        raise _json_error(text, error) from None
    except ConfigError:  # a hook's own error, such as for a duplicate key, passes unchanged
        raise
    except ValueError:  # Python's limit on digits, as in `parse_toml`
        raise TextError("not JSON: a number is too long") from None


def repeated_key(pairs: Sequence[tuple[str, Any]]) -> str:
    """Return the first duplicate key of a JSON object, which must have one."""
    first_index: dict[str, int] = {}
    return next(key for index, (key, _) in enumerate(pairs) if first_index.setdefault(key, index) != index)


def _json_error(text: str, error: json.JSONDecodeError) -> TextError:
    """Convert a `json` error, naming the likely cause where its message would mislead."""
    position = error.pos
    if error.msg.startswith("Illegal trailing comma"):
        # Python stops at the comma; the message names the bracket.
        position = len(text) - len(text[position + 1 :].lstrip())
    before, culprit = text[:position].rstrip(), text[position : position + 1]
    message = _describe_non_ascii(culprit) or f"not JSON: {_JSON_CAUSES.get(culprit, error.msg)}"
    if culprit in ("]", "}") and before.endswith(","):
        message = f"not JSON: trailing comma before {culprit}"
    return TextError(message, text.count("\n", 0, position) + 1)


def check_depth(text: str, depth_max: int) -> None:
    """Raise TextError if JSON text is nested deeper than `depth_max`. Call before parsing."""
    depth = 0
    for bracket in _BRACKETS.findall(text):
        depth += 1 if bracket in ("[", "{") else -1  # the final empty match also subtracts, harmlessly
        if depth > depth_max:
            raise TextError(f"nested too deeply; the limit is {depth_max} levels")


def with_plain_spaces(text: str, syntax: str) -> str:
    """Replace Unicode spaces outside quotes with plain ones. `syntax` is TOML, JSON or shell."""
    if text.isascii():
        return text
    return re.sub(_QUOTED_OR_ODD_SPACE[syntax], lambda match: match[1] or _PLAIN_SPACE.get(match[2], " "), text)


def with_plain_signs(line: str) -> str:
    """Replace the typographic quotes and dashes in a pasted shell line with ASCII ones."""
    if line.isascii():
        return line
    return re.sub(_TYPOGRAPHY, _ascii_replacement, with_plain_spaces(line, "shell"))


def _ascii_replacement(match: re.Match[str]) -> str:
    """Return the ASCII shell text for a match of `_TYPOGRAPHY`."""
    if match["dash"]:  # editors turn two hyphens into a dash
        # A word is a long option. One letter is a short option, and a digit begins a negative number.
        return "--" if len(match["option"]) > 1 else "-"
    content = next((match[name] for name in ("double", "mixed", "single") if match[name] is not None), None)
    if content is None:  # the first alternative: already in ASCII quotes
        return match[0]
    return '"' + content.replace("\\", "\\\\").replace('"', '\\"') + '"'


def _describe_non_ascii(character: str) -> str:
    """Describe a non-ASCII character at which a parser stopped; empty for an ASCII one."""
    if not character or character.isascii():
        return ""
    name = name_of_character(character, "a character without a name").lower()
    return f'{character} ({name}) is outside quotes; use plain ASCII quotes (") and punctuation'

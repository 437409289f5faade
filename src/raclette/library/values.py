"""Encoding of a program's values as canonical JSON (orjson with sorted keys), and the types that rules see.

A program stores JSON values in a chain, and may give a *rule*, `valid(record, past)`, that says which are allowed. The
ledger knows only bytes: an `Entry` is an author with data, and `Past` reads the earlier entries. `raw_rule` wraps the
rule so that it gets these decoded, as a `Record` and a `History`.

The ledger refuses the same bytes twice from one author. With a rule, only canonical JSON is valid, so a value cannot be
repeated in another spelling. Without a rule any bytes are, and `as_repeat` uses that to store a value again.

All peers must reach the same verdict, so a rule's running time is limited in *steps*, not seconds. A trace function
counts a step for each executed line, and work that hides within one line is charged separately.
"""

from collections.abc import Callable, Coroutine, Iterator
from dataclasses import dataclass
from decimal import Decimal
from fractions import Fraction
from typing import Any

import orjson

from raclette.ledgers.data import Entry, Past
from raclette.ledgers.data import Rule as RawRule
from raclette.ledgers.size_probe import charge_size, probe_sizes
from raclette.ledgers.steps import RUNNING, STEPS_MAX
from raclette.library.field_search import has_field
from raclette.primitives.errors import ConfigError, Misuse
from raclette.primitives.function_signatures import signature_of
from raclette.primitives.keys import checksum_address

# The deepest nesting of lists and dictionaries that orjson can write.
DEPTH_MAX = 254
# Space and tab, which JSON ignores. `as_repeat` uses them as the binary digits 0 and 1.
_BLANKS = b" \t"
# Types of truthy results by which a rule's author may have meant "invalid", such as "too late" and (False, "why").
_MISTAKABLE = (str, bytes, tuple, list, set, dict, Exception, Iterator, Coroutine)


@dataclass(frozen=True, slots=True)
class Record:
    """A value signed by `author` (an address). `block` is its block number, or -1 while the rule is evaluated."""

    author: str
    value: Any
    block: int = -1


class History:
    """The records before the one that a rule validates, oldest first. Created for each call of the rule."""

    def __init__(self, past: Past) -> None:
        self._past = past

    def __len__(self) -> int:
        return len(self._past)

    def __iter__(self) -> Iterator[Record]:
        return map(as_record, self._past)

    def has(self, field: str, value: Any) -> bool:
        """Return whether a record's value is a dictionary whose `field` equals `value`, without a scan.

        Values compare with `==`, so 1, 1.0 and True are equal; tuples count as lists. The steps depend only on `value`.
        Raises Misuse unless `field` is a text and `value` is JSON.
        """
        if not isinstance(field, str):
            raise Misuse(f"the field of past.has is {field!r:.60}; it must be a string")
        charge_size(value)  # spends the rule's steps in proportion to the value's size
        # The arguments may be of the program's own subclasses. A round trip makes them plain, so the search runs no
        # user code, such as an `__eq__`.
        field, value = orjson.loads(encode_value(field)), orjson.loads(encode_value(value))
        return self._past.read(has_field, field, value)  # calls `has_field` with the ledger's state and these two

    def by(self, author: str) -> Iterator[Record]:
        """Iterate over one author's records, newest first, without reading those of others."""
        return map(as_record, self._past.by(bytes.fromhex(author.removeprefix("0x"))))


type Valid = Callable[[Record, History], bool]
"""A rule: may this record follow this history? It must be pure and equal at all peers: see `raclette.ledgers.data`."""


def encode_value(value: Any) -> bytes:
    """Encode a value; tuples become lists. Raises Misuse with the path of any part that JSON cannot preserve."""
    try:
        text = orjson.dumps(value, option=orjson.OPT_SORT_KEYS)
        # The round trip detects values that orjson changes silently, such as NaN to null. A tuple also comes back
        # unequal, as a list, but `_find_non_json` then finds no problem.
        problem = "" if orjson.loads(text) == value else _find_non_json(value, "data")
    except TypeError as error:
        problem = _find_non_json(value, "data") or str(error)
    if problem:
        raise Misuse(f"data must be JSON: texts, numbers, None, lists, dictionaries with texts as keys; {problem}")
    return text


def as_repeat(data: bytes, number: int) -> bytes:
    """Make a repeated value unique: append the block's `number` in binary, so that 5 becomes tab, space, tab."""
    return data + bytes(_BLANKS[int(digit)] for digit in f"{number:b}")


def _find_non_json(value: Any, path: str, depth_left: int = DEPTH_MAX) -> str:
    """Describe the first part that JSON cannot preserve, or return "". `path` names `value`, as in `data[0]`."""
    if not depth_left:
        return "this is nested too deeply"
    if isinstance(value, dict):
        # Keys are searched too, since even a string can fail, by a lone surrogate.
        problems = (
            _find_non_json(key, "a key") or _find_non_json(part, f"{path}[{key!r}]", depth_left - 1)
            for key, part in value.items()
        )
        key_type_problem = next((f"{path} has the key {key!r}" for key in value if not isinstance(key, str)), "")
        return key_type_problem or next(filter(None, problems), "")
    if isinstance(value, list) or type(value) is tuple:  # orjson refuses named tuples
        problems = (_find_non_json(part, f"{path}[{index}]", depth_left - 1) for index, part in enumerate(value))
        return next(filter(None, problems), "")
    try:
        if orjson.loads(orjson.dumps(value)) == value:
            return ""
    except TypeError:
        pass
    return f"{path} is {value!r:.60}"


def decode_value(data: bytes) -> Any:
    """Decode a value. Raises ValueError unless `data` is canonical JSON."""
    value = orjson.loads(data)
    try:
        is_canonical = orjson.dumps(value, option=orjson.OPT_SORT_KEYS) == data
    except TypeError:  # orjson reads deeper nesting than it can write
        is_canonical = False
    if not is_canonical:
        raise ValueError("not canonical JSON")
    return value


def as_record(entry: Entry) -> Record:
    """Convert an entry to a record for a rule. Raises ValueError unless its data is canonical JSON."""
    return Record(checksum_address(entry.author), decode_value(entry.data))


def read_record(entry: Entry, block: int = -1) -> Record:
    """Convert an entry of block number `block` to a record for a reader of the chain. Any data is accepted.

    The suffix of `as_repeat` is dropped, and other non-canonical data stays bytes. Neither occurs with a rule.
    """
    try:
        return Record(checksum_address(entry.author), decode_value(entry.data.rstrip(_BLANKS)), block)
    except ValueError:
        return Record(checksum_address(entry.author), entry.data, block)


def check_rule(valid: Valid) -> None:
    """Raise ConfigError unless the rule can be called with a record and the past."""
    try:
        # `bind` tries two arguments without a call. Of a decorated rule, it is the wrapper that must take them.
        signature_of(valid, follow_wrapped=False).bind(None, None)
    except TypeError as error:
        accepted = "a function of two arguments, such as `def data_crit(record, past)`; `record.value` is the data"
        raise ConfigError(f"valid: {error}; accepted: {accepted}") from None
    except ValueError:
        pass  # a compiled function may have no signature


def raw_rule(valid: Valid) -> RawRule:
    """Adapt a program's rule to the ledger. Non-JSON data raises, which the ledger treats as invalid."""
    check_rule(valid)

    def rule(entry: Entry, past: Past) -> bool:
        record = as_record(entry)
        # One line, such as `2 ** record.value`, can be very slow. So if the value has a large integer, first run the
        # rule on a copy whose integers charge steps for such work; too much raises OutOfSteps. The lambda gets that
        # copy and returns the rule's arguments. The trial's verdict is ignored.
        probe_sizes(valid, record.value, lambda value: (Record(record.author, value), History(past)))
        result: object = valid(record, History(past))
        if not result:
            return False
        # Stored blocks may rest on any truthy result, so only an admission or a proposal refuses a doubtful one.
        if result is not True and (steps := RUNNING.get()) is not None and steps.is_local and _is_doubtful(result):
            raise TypeError(f"the rule has returned {result!r:.60}; it must return True or False")
        return True

    # The ledger reads the step limit from this attribute of the function. A program may set it on its rule.
    vars(rule)["steps_max"] = STEPS_MAX if (limit := getattr(valid, "steps_max", None)) is None else limit
    return rule


def _is_doubtful(result: object) -> bool:
    """Return whether the author of a rule may have meant "invalid" by this truthy result."""
    return not result > 0 if isinstance(result, int | float | Decimal | Fraction) else isinstance(result, _MISTAKABLE)

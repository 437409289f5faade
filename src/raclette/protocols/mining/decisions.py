"""Checked calls of a mining rule: wrappers that call the methods of `Rule` and validate their results.

A *rule* is user code that varies Bitcoin's fork choice, rewards or difficulty. The engine, the conformance tests and
the search for attacks call it only through these functions, so that it means the same everywhere (MIN-1 in
spec/mining.md).

- Fork choice: `switch_probability` asks `compare`, and `tie` if that gives 0. `ours` and `theirs` are the blocks above
  a fork, on the node's branch and on the competing one. `tied` counts the branches in a tie, these two included.
- References: a block may *reference* blocks outside its chain (*stale* ones), like uncles in Ethereum. Those that pass
  `unreferenced` and then `may_reference` are the candidates, from which `references` selects.
- Money: `payments` wraps `Rule.rewards`, and `rewards` reduces its result to miners. 1 is the standard block reward.

Results must have exactly the expected type. Floats are refused, since all nodes must compute equal results.
"""

from collections.abc import Callable, Hashable, Iterable, Sequence
from fractions import Fraction
from reprlib import repr as shortened
from traceback import extract_tb
from typing import Any

from raclette.primitives.errors import ConfigError, InvalidHeader
from raclette.protocols.mining.blocks import Block, Branch, Race
from raclette.protocols.mining.rule import Number, Parameters, Rule

# Upper limits of a rule's `references_max` (five headers fit into a header's extra data), `reference_depth` (in
# heights) and `reward_max` (in block rewards), and of the number of payments in one block.
REFERENCES_MAX = 5
REFERENCE_DEPTH_MAX = 64
REWARD_MAX = 1_000
PAYMENTS_MAX = 64
# If a branch has more blocks than this, `forkchoice` does not ask the rule and takes the one with more proof of work.
# That bounds the cost of handling one block.
RACE_MAX = 128


class RuleError(ConfigError):
    """A rule raised an exception or returned a value that the interface does not allow."""


class Overpayment(RuleError):
    """A rule paid more for one block than its `reward_max`."""


def create(kind: type[Rule], parameters: Parameters) -> Rule:
    """Create a rule and check the limits that it declares. Raises RuleError."""
    rule = kind.__new__(kind)
    rule.parameters = parameters  # Set first, in case the subclass does not call `Rule.__init__`.
    _call(rule, rule.__init__, parameters)  # type: ignore[misc]  # the instance is of `kind`
    for name, low, high in (("references_max", 0, REFERENCES_MAX), ("reference_depth", 1, REFERENCE_DEPTH_MAX)):
        value = getattr(rule, name)
        if type(value) is not int or not low <= value <= high:
            raise RuleError(f"{type(rule).__name__}.{name} is {value!r}; expected an integer from {low} to {high}")
    if not _is_number(rule.reward_max) or not 0 < rule.reward_max <= REWARD_MAX:
        raise RuleError(
            f"{type(rule).__name__}.reward_max is {rule.reward_max!r}; expected an int or a Fraction above 0, "
            f"at most {REWARD_MAX}"
        )
    return rule


def compare(rule: Rule, ours: Branch, theirs: Branch) -> Number:
    """Return more than 0 if `ours` is better, less if `theirs` is. A branch beats its own prefix. Raises RuleError."""
    if not ours or not theirs:
        return len(ours) - len(theirs)
    result: Number = _call(rule, rule.compare, ours, theirs)
    if not _is_number(result):
        # The default `compare` subtracts two results of `Rule.weight`, so either method may be at fault.
        raise _bad_result(rule, "compare (or weight)", result, "an int or a Fraction")
    return result


def tie(rule: Rule, ours: Branch, theirs: Branch, tied: int = 2) -> Number:
    """Return the probability that a node switches to `theirs` in a tie. Raises RuleError."""
    result: Number = _call(rule, rule.tie, ours, theirs, tied)
    if not _is_number(result) or not 0 <= result <= 1:
        raise _bad_result(rule, "tie", result, "an int or a Fraction from 0 to 1")
    return result


def switch_probability(rule: Rule, ours: Branch, theirs: Branch, tied: int = 2) -> Number:
    """Return the probability that a node on `ours` switches when the last block of `theirs` arrives."""
    our_lead = compare(rule, ours, theirs)
    if not our_lead:
        return tie(rule, ours, theirs, tied)
    return int(our_lead < 0)


def unreferenced[SomeBlock: Block](rule: Rule, parent: Block, blocks: Iterable[SomeBlock]) -> list[SomeBlock]:
    """Return those `blocks` that a child of `parent` could still reference.

    They are at most `reference_depth` heights below that child, and its chain neither contains nor references them.
    """
    lowest = max(parent.height + 1 - rule.reference_depth, 1)  # height 0 has only genesis, which is never stale
    eligible = [block for block in blocks if lowest <= block.height <= parent.height]
    # Walk down the chain. An ancestor below `lowest` can neither be an eligible block nor reference one.
    ancestor: Block | None = parent
    while eligible and ancestor is not None and ancestor.height >= lowest:
        eligible = [block for block in eligible if block != ancestor and block not in ancestor.references]
        ancestor = ancestor.parent
    return eligible


def may_reference(rule: Rule, parent: Block, stale: Block) -> bool:
    """Return whether a child of `parent` may reference `stale`, a result of `unreferenced`. Raises RuleError.

    The caller sets `stale.parent` only if that block is an ancestor of `parent`; the default rule relies on this.
    """
    result = _call(rule, rule.may_reference, parent, stale)
    if type(result) is not bool:
        raise _bad_result(rule, "may_reference", result, "True or False")
    return result


def references[SomeBlock: Block](rule: Rule, parent: Block, candidates: Sequence[SomeBlock]) -> tuple[SomeBlock, ...]:
    """Return those `candidates` that a new block on `parent` references. Raises RuleError.

    The caller passes only valid candidates, sorted by height and then by arrival.
    """
    if not candidates:
        return ()
    result = _call(rule, rule.references, parent, tuple(candidates))
    if (
        not isinstance(result, list | tuple)
        or len(result) > rule.references_max
        or any(block not in candidates or result.count(block) > 1 for block in result)
    ):
        expected = f"a list of at most references_max = {rule.references_max} different candidates"
        raise _bad_result(rule, "references", result, expected)
    return tuple(result)


def rewards(rule: Rule, block: Block) -> list[tuple[bytes, Number]]:
    """Return the miners that `block` pays, with amounts in block rewards. Raises RuleError, Overpayment."""
    return [(paid.miner, amount) for paid, amount in payments(rule, block)]


def payments(rule: Rule, block: Block) -> list[tuple[Block, Number]]:
    """Return what `block` pays, as (block whose miner is paid, amount). Raises RuleError, Overpayment."""
    result = _call(rule, rule.rewards, block)
    if not isinstance(result, list | tuple) or len(result) > PAYMENTS_MAX or not all(map(_is_payment, result)):
        expected = f"a list of at most {PAYMENTS_MAX} pairs of a block and an int or a Fraction that is not negative"
        raise _bad_result(rule, "rewards", result, expected)
    total = sum(amount for _, amount in result)
    if total > rule.reward_max:
        raise Overpayment(
            f"{type(rule).__name__}.rewards pays {total} block rewards for a block of height {block.height} with "
            f"{len(block.references)} references; it declares reward_max = {rule.reward_max}"
        )
    return [(paid, amount) for paid, amount in result]


def difficulty(rule: Rule, parent: Block, usual: int) -> int:
    """Return the difficulty that the rule asks of a block on `parent`. Raises RuleError.

    `usual` is the result of the chain's standard difficulty adjustment. The caller clamps the result to its range.
    """
    result = _call(rule, rule.difficulty, parent, usual)
    if type(result) is not int:
        raise _bad_result(rule, "difficulty", result, "an int")
    return result


def summary(rule: Rule, race: Race) -> Hashable | None:
    """Return the rule's summary of a race, or None if everything about it may matter. Raises RuleError.

    A race is a fork between an attacker and the honest miners. The search for attacks merges races that differ only
    in details that the summary omits, so it must hold all that the rule's later decisions depend on.
    """
    result: Hashable | None = _call(rule, rule.summary, race)
    try:
        hash(result)
    except TypeError:
        raise _bad_result(rule, "summary", result, "a hashable value, such as a tuple of numbers") from None
    return result


def _is_number(value: object) -> bool:
    return type(value) in (int, Fraction)


def _is_payment(item: Any) -> bool:
    is_pair = isinstance(item, list | tuple) and len(item) == 2
    # `Block` is a structural type, so a block is recognised by its attribute `work`.
    return is_pair and hasattr(item[0], "work") and _is_number(item[1]) and item[1] >= 0


def _call(rule: Rule, function: Callable[..., Any], *arguments: object) -> Any:
    """Call a rule's function; turn its exception into a RuleError with the line in the rule's file."""
    try:
        return function(*arguments)
    except InvalidHeader:  # The rule has read an ancestor that the chain lacks, which is not the rule's fault.
        raise
    except (Exception, SystemExit) as error:
        # Skip this function's frame, and report the innermost one outside this package: that is the user's code.
        frames = extract_tb(error.__traceback__)[1:]
        rule_frames = [frame for frame in frames if "protocols/mining/" not in frame.filename] or frames
        location = f" ({rule_frames[-1].filename}:{rule_frames[-1].lineno})" if rule_frames else ""
        name = getattr(function, "__name__", "function")
        raise RuleError(f"{type(rule).__name__}.{name} raised {type(error).__name__}: {error}{location}") from error


def _bad_result(rule: Rule, function: str, result: object, expected: str) -> RuleError:
    return RuleError(f"{type(rule).__name__}.{function} returned {shortened(result)}; expected {expected}")

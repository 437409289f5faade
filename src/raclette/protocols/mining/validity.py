"""What all nodes derive from a rule and a chain's headers alone: difficulty, valid references and payments.

A *rule* (`Rule`) is a user's variant of Bitcoin's proof of work; `decisions` calls it and checks its results. Two names
from `nakamoto` use the word otherwise: `HeaderRules` is its header validator, and a `DifficultyRule` (`make_rule`, the
validator's `_rule`) is a difficulty adjustment.

A block may *reference* stale blocks (uncles) by carrying their headers in its extra data. So that headers do not nest,
it carries their *sealed forms*: the header with a hash in place of its own references, or unchanged if it has none.
Every block's proof of work (*seal*) is done on that form, so a reference can be checked by itself. "Sealed" names only
the form, and does not say that the work has been checked. `lookup` finds a full header by hash.
MIN-n are clauses of spec/mining.md.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace

from raclette.chain.header import ADDRESS_BYTES, Header
from raclette.chain.rewards import Reward, Split
from raclette.engine.contract import Lookup, SealCheck
from raclette.primitives.errors import InvalidHeader
from raclette.protocols import nakamoto
from raclette.protocols.mining import decisions
from raclette.protocols.mining.chain_blocks import ANCESTORS_KEPT, LOOKBACK, ChainBlock, block_of, new_block
from raclette.protocols.mining.decisions import RuleError
from raclette.protocols.mining.rule import Number, Rule
from raclette.protocols.mining.stale_headers import references_in, sealed_form
from raclette.protocols.nakamoto.difficulty import make_rule
from raclette.protocols.nakamoto.rules import HeaderRules
from raclette.protocols.nakamoto.seal import DIFFICULTY_MAX, target_of


def common_parameters(rule: Rule) -> nakamoto.Parameters:
    """Return only the parameters of `nakamoto`. They serve as cache keys, and a rule's own may be unhashable."""
    return nakamoto.Parameters(**{name: getattr(rule.parameters, name) for name in nakamoto.Parameters.model_fields})


class RuleDifficulty:
    """MIN-4: the rule's difficulty, within the chain's minimum and the maximum. A `DifficultyRule`."""

    def __init__(self, rule: Rule, genesis: Header) -> None:
        self._rule = rule
        self._standard = make_rule(common_parameters(rule), genesis)  # the difficulty adjustment of `nakamoto`
        # MIN-2: how many ancestors of `parent` the rule may read. For a new block at height h, every node has the
        # headers down to h - ANCESTORS_KEPT. Its lowest reference is at h - reference_depth, and that one's difficulty
        # is computed from its parent, one lower still: hence the `- 1`.
        self._lookback = min(LOOKBACK, ANCESTORS_KEPT - 1 - rule.reference_depth)

    def after(self, parent: Header, lookup: Lookup) -> int:
        """Return the difficulty of a child of `parent`: the rule's answer to the standard adjustment, clamped."""
        block = block_of(parent, lookup, lookback=self._lookback)
        wanted = decisions.difficulty(self._rule, block, self._standard.after(parent, lookup))
        return min(max(wanted, self._rule.parameters.least_difficulty), DIFFICULTY_MAX)


@dataclass(frozen=True, slots=True)
class _OnSealedForm:
    """Adapter that applies a proof-of-work check to a header's sealed form."""

    seal: SealCheck

    def holds(self, header: Header, target: int) -> bool:
        return self.seal.holds(sealed_form(header), target)


class RuleHeaders(HeaderRules):
    """The header validator of `nakamoto`, extended to references.

    The inherited `check` calls `_check_link`, whose base version calls `_check_fields`. So the number of references is
    bounded before their work is checked.
    """

    __slots__ = ("_mining_rule", "_plain_seal")

    def __init__(self, rule: Rule, difficulty: RuleDifficulty, seal: SealCheck) -> None:
        super().__init__(rule.parameters, difficulty, _OnSealedForm(seal))
        self._mining_rule = rule
        # For references, which are sealed forms already: `_OnSealedForm` would hash their hash of references again.
        self._plain_seal = seal

    def valid_references(self, parent: Header, sealed: Sequence[Header], lookup: Lookup) -> list[Header]:
        """Return those sealed forms that a block on `parent` may reference (MIN-7 to MIN-9)."""
        # `block_of` and `stale_block` wrap headers as the blocks that a rule sees. `unreferenced` keeps the stale
        # blocks that are recent enough, and that the chain neither contains nor references.
        rule, tip = self._mining_rule, block_of(parent, lookup)
        return [
            stale.header
            for stale in decisions.unreferenced(rule, tip, map(tip.stale_block, sealed))
            if self._has_work(tip, stale, lookup) and decisions.may_reference(rule, tip, stale)
        ]

    def _has_work(self, tip: ChainBlock, stale: ChainBlock, lookup: Lookup) -> bool:
        """Return whether a stale block has an acceptable difficulty and a valid proof of work (MIN-8).

        If its parent is not on the chain of `tip`, the exact difficulty is unknown. The stale block then needs at least
        half the difficulty of the chain's block at the same height.
        """
        # `work` is a block's difficulty. `_rule`, from the base class, is the `RuleDifficulty`.
        if (parent := stale.parent) is not None:
            difficulty_ok = stale.work == self._rule.after(parent.header, lookup)
        else:
            # Walk down to the chain's block at that height. `or stale` is never reached and only satisfies the type
            # checker: `unreferenced` passes only heights above genesis and within `reference_depth` (at most 64), far
            # inside the lookback, and a missing header makes `parent` raise.
            while tip.height > stale.height:
                tip = tip.parent or stale
            difficulty_ok = tip.work <= 2 * stale.work and stale.work <= DIFFICULTY_MAX
        try:
            # A sealed form's extra data may exceed the base class's limit; `references_in` checks its size.
            super()._check_fields(replace(stale.header, extra_data=b""))
        except InvalidHeader:
            # The base class requires a fixed `mix_hash`. The seal does not cover that field, so a miner could otherwise
            # vary it to turn one proof of work into many stale blocks.
            return False
        # The difficulty comes first, since `target_of` divides by it and a peer may state 0.
        return difficulty_ok and self._plain_seal.holds(stale.header, target_of(stale.work))

    def _check_link(self, header: Header, parent: Header, lookup: Lookup) -> None:
        """Check the header against its ancestors, and that its references are valid and distinct."""
        super()._check_link(header, parent, lookup)
        sealed = references_in(header)
        valid = {stale.hash for stale in self.valid_references(parent, sealed, lookup)}
        if len(valid) < len(sealed):  # `valid` is a set, so a repeated reference fails too
            raise InvalidHeader("reference", f"block {header.number} has {len(sealed)} references, {len(valid)} valid")

    def _check_fields(self, header: Header) -> None:
        count, limit = len(references_in(header)), self._mining_rule.references_max
        if count > limit:  # MIN-7
            raise InvalidHeader("extra-data", f"{count} references, at most {limit}")
        # References exceed the base class's limit on extra data, so hide them from it.
        super()._check_fields(replace(header, extra_data=b"") if count else header)


def shares(rule: Rule, header: Header, lookup: Lookup) -> list[tuple[bytes, Number]]:
    """Return the accounts that a block pays, each with an exact fraction of the block reward. Raises RuleError."""
    paid = decisions.rewards(rule, new_block(header, lookup))
    for account, _ in paid:
        if type(account) is not bytes or len(account) != ADDRESS_BYTES:
            raise RuleError(
                f"{type(rule).__name__}.rewards pays {account!r}; expected a miner of {ADDRESS_BYTES} bytes"
            )
    return paid


def reward_of(rule: Rule, header: Header, lookup: Lookup, block_reward: int) -> Reward:
    """Return what a block pays in the ledger's smallest unit: each share rounded down, then added up (MIN-10).

    The result is a plain amount if only the block's beneficiary is paid, and otherwise a `Split` among accounts.
    """
    amounts: dict[bytes, int] = {}
    for account, share in shares(rule, header, lookup):
        if amount := share.numerator * block_reward // share.denominator:
            amounts[account] = amounts.get(account, 0) + amount
    own = amounts.pop(header.beneficiary, 0)
    return Split(own, tuple(sorted(amounts.items()))) if amounts else own

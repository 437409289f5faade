"""The policy that `raclette lab attack` finds, as a file and as a strategy.

That command searches for the best block-withholding attack on a *rule*, a variant of Bitcoin's mining rules. The
resulting *policy* gives an action for each state of the *race* between the attacker's branch (`Fork.ours`) and the
honest one (`Fork.theirs`). As a *strategy*, it directs a simulated pool of attacking miners. If block hashes decide
ties, a state also has *luck*: the attacker's prospects in a tie (`hash_ties`).
"""

from collections.abc import Callable
from pathlib import Path
from typing import Annotated, Any, Literal, Self

from pydantic import BaseModel, ConfigDict, Field, ValidationError, model_validator

from raclette.primitives.errors import ConfigError
from raclette.sim.attacks.hash_ties import Luck
from raclette.sim.attacks.strategies import ADOPT, Fork, Move, Solved
from raclette.store.text_files import read_json

# The second format adds `luck`, and is written only for rules that read hashes.
FORMAT, FORMAT_WITH_LUCK = 1, 2
_BYTES_MAX = 64 << 20
Count = Annotated[int, Field(ge=0, le=1 << 30, strict=True)]


class State(BaseModel):
    """A state and its action.

    Attributes:
        attacker: the attacker's blocks above the fork.
        honest: the honest blocks above the fork.
        last: who found the last block.
        split: whether honest miners mine on the attacker's branch.
        action: `override` wins the race, `match` draws some honest miners, `publish` none.
        publish: how many of the attacker's blocks are public afterwards; 0 if the action publishes none.
        next: the states that the next block can lead to, by their place in the policy.
        frequency: the share of all decisions that are taken in this state.
        luck: what the hashes tell, if they decide ties.
    """

    model_config = ConfigDict(frozen=True)
    attacker: Count
    honest: Count
    last: Literal["attacker", "honest"]
    split: bool
    action: Literal["adopt", "override", "match", "publish", "wait"]
    publish: Count
    next: tuple[Count, ...]
    frequency: float = 0.0
    luck: Luck | None = None

    @property
    def move(self) -> Move:
        """The action for a pool."""
        return Move(self.publish, adopt=self.action == "adopt", wins=self.action == "override")


class _File(BaseModel):
    format: Literal[1, 2]
    rule: str
    policy: tuple[State, ...] = Field(min_length=1)

    @model_validator(mode="after")
    def _check_successors(self) -> Self:
        if any(other >= len(self.policy) for state in self.policy for other in state.next):
            raise ValueError(f"a `next` state is beyond the {len(self.policy)} states of the policy")
        return self


def _no_luck() -> None:
    return None


class SavedPolicy(Solved):
    """Strategy that follows the states of a policy for `rule`.

    A network can leave the model, as when two honest blocks compete. The strategy then continues in the first state
    with the same lengths. If no state matches, an attacker that is behind adopts the honest chain; otherwise it
    publishes its private blocks.
    """

    name = "policy"

    def __init__(self, rule: str, states: tuple[State, ...]) -> None:
        self.rule = rule
        self.states = states
        self.reads_hashes = any(state.luck for state in states)
        # The luck of the current race; the pool's miner sets it.
        self.luck: Callable[[], Luck | None] = _no_luck
        # Reversed, so that the first of several states with one key remains.
        self._by_fork = {(s.attacker, s.honest, s.last, s.luck, s.split): s for s in reversed(states)}
        # Whether the fork alone determines each move, as under the longest-chain rule.
        # That takes one state per key, an override exactly when a longer branch is published, and no publishing before
        # an adoption.
        self.is_stateless = len(self._by_fork) == len(states) and all(
            (s.action == "override") == (s.publish > s.honest) and not (s.action == "adopt" and s.publish)
            for s in states
        )
        self._next: tuple[int, ...] = ()  # the indices of the states that can follow the last one

    @classmethod
    def read(cls, path: Path | str) -> Self:
        """Read a file of `raclette lab attack --save FILE`. Raises ConfigError."""
        expected = "expected a file from `raclette lab attack --save FILE`"
        try:
            document: Any = read_json(Path(path), size_max=_BYTES_MAX)
            file = _File.model_validate(document)
        except OSError as error:
            raise ConfigError(f"{path}: {error.strerror}; {expected}") from None
        except ValidationError as error:
            first = error.errors()[0]
            raise ConfigError(
                f"{path}: {'.'.join(map(str, first['loc'])) or 'file'}: {first['msg']}; {expected}"
            ) from None
        return cls(file.rule, file.policy)

    def check_rule(self, protocol: str) -> None:
        """Raise ConfigError unless the policy was computed for this protocol."""
        if protocol != self.rule:
            raise ConfigError(
                f"the policy is for {self.rule!r}, but protocol.name is {protocol!r}; "
                f"set protocol.name to {self.rule!r}, or compute a new policy with `raclette lab attack`"
            )

    def found(self, fork: Fork) -> Move:
        """Return the move after the attacker has found a block."""
        return self._move(fork, "attacker")

    def heard(self, fork: Fork) -> Move:
        """Return the move after an honest block."""
        return self._move(fork, "honest")

    def _move(self, fork: Fork, last: Literal["attacker", "honest"]) -> Move:
        """Return the matching state's move. Prefer a successor of the last state, then a state with equal `split`."""
        key = fork.ours, fork.theirs, last, self.luck()
        split = 0 < fork.theirs <= fork.shown  # the attacker's public blocks at least tie with the honest ones
        successors = (self.states[number] for number in self._next)
        state = next((each for each in successors if (each.attacker, each.honest, each.last, each.luck) == key), None)
        state = state or self._by_fork.get((*key, split)) or self._by_fork.get((*key, not split))
        self._next = () if state is None or self.is_stateless else state.next
        if state is None:
            return ADOPT if fork.lead < 0 else Move(show=fork.ours)
        return state.move

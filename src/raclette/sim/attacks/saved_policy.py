"""The policy that `raclette lab attack` finds, as a file and as a strategy.

That command searches for the best block-withholding attack on a *rule*, a variant of Bitcoin's mining rules. The result
is a *policy*: a state machine with an action for each state of the race between the attacker's branch and the honest
one. For example: with 2 blocks against 1, after an honest block, publish both and win.

`SavedPolicy` plays a policy in a simulation. After each block it gets a `Fork`, with the lengths of the attacker's
branch (`ours`), its published part (`shown`) and the honest branch (`theirs`), and must find the matching state.
Several states can have the same lengths, so it follows the `next` links from the previous state where it can.

If the rule decides ties by block hashes, the attacker knows its prospects in a tie: its *luck* (`hash_ties`).
"""

from collections.abc import Callable
from pathlib import Path
from typing import Annotated, Any, Literal, Self

from pydantic import BaseModel, ConfigDict, Field, ValidationError, model_validator

from raclette.primitives.errors import ConfigError
from raclette.sim.attacks.hash_ties import Luck
from raclette.sim.attacks.strategies import ADOPT, Fork, Move, Solved
from raclette.store.text_files import read_json

# The file's versions. The second adds `luck`, and is written only for rules that read hashes. Both are read alike.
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
        """The action as a `Move`: publish up to a length, then give the branch up (`adopt`) or expect it to win."""
        return Move(show=self.publish, adopt=self.action == "adopt", wins=self.action == "override")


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
        self.reads_hashes = any(state.luck is not None for state in states)
        # Returns the current luck. If `reads_hashes`, `attacks.miner` replaces it; otherwise None matches every state.
        self.luck: Callable[[], Luck | None] = _no_luck
        # Reversed, so that the first of several states with one key remains.
        self._by_fork = {(s.attacker, s.honest, s.last, s.luck, s.split): s for s in reversed(states)}
        has_unique_keys = len(self._by_fork) == len(states)
        wins_by_length = all((state.action == "override") == (state.publish > state.honest) for state in states)
        publishes_on_adopting = any(state.action == "adopt" and state.publish for state in states)
        # Whether moves may be cached by fork, as `compiled_race` does. Its table has no history, lets the longer branch
        # win, and cannot publish and adopt in one move. This flag is all that the base class `Solved` declares.
        self.is_stateless = has_unique_keys and wins_by_length and not publishes_on_adopting
        # The previous state's `next`, as indices in `states`. Empty at first, after no state matched, and if stateless.
        self._next: tuple[int, ...] = ()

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
            location = ".".join(map(str, first["loc"])) or "file"
            raise ConfigError(f"{path}: {location}: {first['msg']}; {expected}") from None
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
        """Advance to a state with these lengths, last finder and luck, preferably a successor; return its move."""
        key = fork.ours, fork.theirs, last, self.luck()
        # A fork does not say where honest miners mine. Guess that some are on the attacker's branch if its published
        # part at least ties with theirs. As a guess, this only decides which state the fallback tries first.
        split = 0 < fork.theirs <= fork.shown
        successors = (self.states[number] for number in self._next)
        state = next((each for each in successors if (each.attacker, each.honest, each.last, each.luck) == key), None)
        if state is None:
            state = self._by_fork.get((*key, split)) or self._by_fork.get((*key, not split))
        self._next = () if state is None or self.is_stateless else state.next
        if state is None:  # outside the policy, act as an honest miner: give up if behind, or else publish everything
            return ADOPT if fork.lead < 0 else Move(show=fork.ours)
        return state.move

"""Engine exam: a running engine can be deep-copied, which `raclette explore` needs to branch from a state."""

from collections.abc import Sequence
from copy import deepcopy

from raclette.engine.contract import Engine
from raclette.engine.lightchain import LightChain
from raclette.exams.engine.world import ExamWorld, Step, apply_to_chain, fail

# Events replayed before the copy is made, and by both engines afterwards.
BEFORE, AFTER = 150, 150


def check_copies(exam: ExamWorld) -> None:
    """Check that the copy and then the original behave independently. Raises InvariantBroken."""
    subject = exam.subjects[1]
    chain = exam.new_chain()
    engine = exam.new_engine(subject.node_id, chain, {})
    before = min(BEFORE, len(subject.history) // 2)
    _live(engine, chain, subject.history[:before])
    try:
        copied, copied_chain = deepcopy((engine, chain))
    except Exception as error:
        fail(f"an engine can be copied: {error!r}")
    for one, its_chain in ((copied, copied_chain), (engine, chain)):
        if not _live(one, its_chain, subject.history[before : before + AFTER]):
            fail("an engine can be copied, and the copy is independent")


def _live(engine: Engine, chain: LightChain, history: Sequence[Step]) -> bool:
    """Replay `history` and return whether the engine produces the recorded effects."""
    for step in history:
        if isinstance(step.event, bytes):
            chain.submit(step.event)
            continue
        try:
            effects = engine.handle(step.event)
        except Exception:
            return False
        if effects != step.effects:
            return False
        for effect in effects:
            apply_to_chain(chain, effect)
    return True


__all__ = ["check_copies"]

"""The part of the engine exam about who is gone for good: the others do all of the work, also what was that one's."""

from raclette.exams.engine.world import EXAM_EVENTS, ExamWorld, fail


def check_absence(troubled: ExamWorld, *, bears_one: bool) -> None:
    """The first engine has fallen silent there. Some protocols cannot go on then, unless they say that they do: but if
    the others execute most of what clients have sent, they execute all. Raises InvariantBroken."""
    heard = [subject.chain for subject in troubled.subjects if subject.node_id != troubled.silent]
    if troubled.go_on(EXAM_EVENTS, until=lambda: not any(chain.pool for chain in heard)):
        return
    most = max(heard, key=lambda chain: len(chain.pool))
    if bears_one or len(most.included) > len(most.pool):
        fail(f"what clients send is executed though one of four is gone: {len(most.pool)} transactions wait for ever")


__all__ = ["check_absence"]

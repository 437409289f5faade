"""Engine exam: the remaining replicas take over the work of one that has failed permanently."""

from raclette.exams.engine.world import EXAM_EVENTS, ExamWorld, fail


def check_absence(troubled: ExamWorld, *, bears_one: bool) -> None:
    """Check that all transactions are executed after the first engine falls silent. Raises InvariantBroken.

    Without `bears_one` the protocol may halt, but if it executes most of the transactions it must execute all.
    """
    heard = [subject.chain for subject in troubled.subjects if subject.node_id != troubled.silent]
    if troubled.go_on(EXAM_EVENTS, until=lambda: not any(chain.pool for chain in heard)):
        return
    most = max(heard, key=lambda chain: len(chain.pool))
    if bears_one or len(most.included) > len(most.pool):
        fail(f"transactions are executed when one of four replicas has failed: {len(most.pool)} stay pending")


__all__ = ["check_absence"]

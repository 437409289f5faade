"""Coverage marks, as in the TigerBeetle database: labels that show that tests reach a rare branch of the code.

A rare branch calls `mark` with its name. For each name, tests/lab/test_marks.py requires a replay file, the description
of a deterministic simulation, whose run reaches that call.
"""

# The marks that this process has passed. Only tests read it.
PASSED: set[str] = set()


def mark(name: str) -> None:
    """Record that the branch with this name was taken. `name` must be a string literal."""
    PASSED.add(name)

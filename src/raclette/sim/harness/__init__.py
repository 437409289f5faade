"""The test harness of consensus engines: a world of engines without nodes, and the invariants and adversary around one.

The exam, the hunt, the explorer of schedules and the protocols' tests all run on it.
"""

"""The testbed: a scenario on real processes, over loopback, emulated links or other hosts.

A *scenario* defines a run's network, workload and faults, and normally runs in the simulator. Start reading at `run`.
"""

"""The testbed: a scenario on real processes, over loopback, emulated links or other hosts."""

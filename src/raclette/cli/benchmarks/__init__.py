"""The commands of `raclette bench` and their workloads."""

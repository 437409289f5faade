"""Deterministic network simulator: runs nodes in virtual time, and the same seed gives the same trace.

`simulate.simulate(config)` turns a `SimConfig`, which includes the seed, into a `SimReport` in these steps:

1. **Derive the inputs.** `config.py` validates the config and derives the keys, the genesis and the clients' schedule.
   `graph_of_run.py` chooses the links, and `models.py` their latency and bandwidth. Every random draw comes from the
   seed and a number for its purpose, called a *stream*.
2. **Build the world.** `Simulation` (`simulate.py`) creates a `World` (`world.py`): one event queue (`kernel.py`), one
   network (`network.py`), and for each node a host (`host.py`) that simulates its clock, timers, disk and miner. The
   nodes run the deployed code; `liars/` makes some of them Byzantine.
3. **Schedule the outside events.** These are clients' transactions (`workload.py`, `bad_clients/`, `usage/`), faults
   (`faults/`), and operators' actions (`validator_changes.py`, `resets.py`, `upkeep.py`).
4. **Run.** The kernel takes the earliest event, a host passes it to its node, and the node's effects become new events.
   The kernel hashes all events into the run's *digest*: equal digests mean equal runs.
5. **Observe.** `checkers/` watch for violations, with the blocks of `block_archive.py`. On request, `log.py` and
   `trace.py` list the events, and `record.py` collects the data from which `measures.py` computes metrics.
   `inspection/` records each replica's state in a replay.
6. **Settle and report.** After its planned time, the run continues until it has *settled* or a time limit is reached.
   Settled means chiefly that the honest nodes share one head, whose chain has the clients' transactions
   (`Simulation.missing`). `Simulation.finish` then runs the final checks and returns the report.

That is *full fidelity*, with *whole nodes*. *Engine fidelity* runs only the consensus engines, and so reaches thousands
of nodes. For proof of work, `pow.py` is its entry point, `miners.py` builds the engines, `relay.py` drives them and
`block_relay.py` carries their blocks. `engines/` does this for any protocol, and `fast/` has compiled kernels that give
the same results. `attacks/` has mining strategies, and `harness/` tests engines without nodes.

Terms used throughout the package:

- A *world* is a set of simulated nodes with their network and time. Times are virtual nanoseconds from the start of the
  run unless stated otherwise, and nodes are numbered from 0.
- A *liar* is a Byzantine node, and its *lie* is its behaviour. A *fault* is an accidental failure.
- A *frame* is one encoded message between peers. A node's *gate* decodes and verifies (*opens*) it into a *parcel*.
- A *notice* is a node's report to its host, such as of a new head. The world passes it on to all its *observers*.
- An *order* is a transaction of the workload.
- A *term* is the period of one validator set, and its last block is the *border*. *Seats* are voting weight.
- *Ideal* signatures and seals are cheap stand-ins for real signatures and proofs of work.
"""

"""Randomised tests that nodes on a fault-free (*healthy*) network never have to wait for a repair timer.

A *repair timer* repeats a message, asks another peer or gives up a leader. Such timers rescue a transaction that the
relay has mishandled, and so hide the bug from every test that only waits for the result. These runs make the timers ten
times longer, and compare each transaction's wait with a bound computed from the links' delays and bandwidths.

`schedule` draws the network and its load, `clients` signs and submits the load, and `run_schedule` applies the bound.
The hunt starts these runs through `raclette.lab.hunt.bursts`.
"""

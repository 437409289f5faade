"""The tactic `forks`: one replica of a kit protocol finalises a block alone, and the others are led to another.

It needs no knowledge of the protocol's rules. Faults belong to rounds, as in Twins (Bano et al., OPODIS 2021) and
ByzzFuzz (Winter et al., OOPSLA 2023).

The *kit* is `protocols.kit`, the base classes for custom protocols. `draw` makes a seed's `schedule`, and
`run_schedule` plays it on the network in `world`. The modules share these terms:
- The *decision* is the block that one replica finalises alone, before it is cut off.
- The *liar* is the one Byzantine replica, and a *lie* its forged message. A *place* is a replica's index.
- A *word* is a signed message, and a *note* an unsigned one. A *phase* is a kind of message, such as "prevote".
- A *report* is a word that states what its sender knows, as in a view change.
"""

"""Meetings: a node's sync alone, with scripted peers on prepared blocks, checked after each of its turns.

A meeting takes milliseconds, since it executes nothing and encodes no frame. It does not depend on the protocol.

A *turn* is one call of the state machine `node.sync.Sync`. `draw` makes a meeting's `schedule`, and `run` plays it with
`blocks` and `peers`. `answers`, `back_off`, `requests`, `serving` and `state` are the checkers.
"""

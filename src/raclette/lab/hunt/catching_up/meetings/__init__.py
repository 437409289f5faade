"""Meetings: a node's sync alone, with scripted peers on prepared blocks, checked after each of its turns.

A meeting takes milliseconds, since it executes nothing and encodes no frame. It does not depend on the protocol.
"""

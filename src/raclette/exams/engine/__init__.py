"""Conformance tests of a consensus engine; `suite` is the entry point.

An *engine* is a protocol's state machine: it takes an event and returns effects. The checks know no protocol's
messages, so most of them record an honest run and then replay or mutate it. Their terms:

- A *world* (`world.ExamWorld`) is a simulated network of engines. A *fresh* one has not started, and a *finished* one
  has run and holds the recording. In a *degraded* one, the first engine is *silent*: its messages are lost.
- A *replica* is one engine with its chain and disk. Its *place* is its index in the world. A *liar* is Byzantine.
- *Records* are the key-value pairs that an engine persists.
- A *claim* is a signature in a message, with its author and the signed digest. A *seal* is a proof of work.
- A *question* is the title of a check, with a hint for its failure.
"""

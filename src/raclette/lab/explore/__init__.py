"""Exploration: every schedule of a small network with at most so many deviations from the calm one.

**Calm** is a network in which nothing goes wrong. Time is cut into rounds. In each round every replica handles, in the
order of the senders' places, what was said to it in the round before; a round takes no time. When nothing is on its
way, time passes until the next timer of anybody runs out. Clients send a transaction when the one before is final
everywhere. So there is one calm schedule, and from every state one calm way on.

A **state** is what all replicas know and hold on disk, their clocks and timers, and what is on its way. Two states are
the same if they differ only in what no rule may depend on (`fingerprints`): the order in which a dictionary was filled,
which replicas have signed a certificate, the hour. Blocks are dated by a calendar that stands still. A clocked
protocol (`hunt.engines.slots`) has a calendar that runs, and the time is a part of its state.

A **deviation** is one thing that goes otherwise in one round (`moves`). A *delay* counts once: something signed comes a
round late; all messages take longer than anybody's patience; one timer runs out before this round's messages come; the
next nonce is found by somebody else. A *fault* counts twice: something signed is lost; one replica alone gets its
messages; a replica crashes between two effects, loses what was not yet synced, and starts again from its disk; a liar
says something else first, with one field changed, or proposes something false to everybody. One replica at most lies in
a schedule. Votes that count only together (see `engine.ballot`) are late or lost together. What makes no difference to
anybody is no deviation.

The search goes by deviations: first the calm schedule, then from each of its states every delay and the calm way on
from there, until that meets a state that is known; then the same from all new states, and every fault from those
before. So what is found first is smallest, and every state is entered once. In each it is asked what the hunt asks of
engines; and that every way ends with all transactions final.

What makes this quick: a replica's answer to a round depends on its own state and its own mail alone, so each such
pair is run once, by the engine itself, and then remembered (`machine`).
"""

from raclette.lab.explore.exploring import ExploreConfig, ExploreReport, explore

__all__ = ["ExploreConfig", "ExploreReport", "explore"]

"""Timed injection of a scenario's faults into real processes and their network.

The faults are the simulator's, and `sim.faults.spans` says when they are in force and what they do. The *wires* are the
network between the processes. Only wires that *emulate* can delay or drop packets, on the commands of
`emulator.Emulator.command`.
"""

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from functools import partial
from typing import Any

from raclette.deploy.links import Wires
from raclette.deploy.local_network import LocalNode
from raclette.primitives.units import SECOND
from raclette.sim.faults import Churn, Crash, CutLink, Fault, Impair, Partition, SlowLink, Standstill
from raclette.sim.faults.spans import Blocked, Delayed, Down, Paused, Span, timeline_of
from raclette.sim.network import Impairment

Action = Callable[[], Awaitable[object]]


@dataclass(frozen=True)
class Skipped:
    """Something of the scenario that was not done, and why."""

    what: str
    why: str


def split_faults(faults: Sequence[Fault], *, emulates: bool) -> tuple[list[Fault], list[Skipped]]:
    """Return the faults to inject, some of them simplified, and what is left out. `emulates` is `Wires.emulates`."""
    injected: list[Fault] = []
    skipped = []
    for fault in faults:
        match fault:
            case Partition() | CutLink() | SlowLink() | Impair() if not emulates:
                skipped.append(Skipped(fault.kind, "only --wires namespaces emulates network faults"))
            case _ if fault.on_processes:  # the fault declares that it works on real processes unchanged
                injected.append(fault)
            case Crash():  # a crash that loses some unsynced writes
                why = "a killed process loses no write that the operating system has accepted; done as a clean crash"
                skipped.append(Skipped(f"{fault.kind} mode={fault.mode}", why))
                injected.append(replace(fault, mode="clean"))
            case Standstill():
                # A signal can stop a process, but not put its machine to sleep (`suspended`) or drop its links (`cut`).
                skipped.append(Skipped(f"{fault.kind} with suspended or cut", "the process is only paused"))
                injected.append(replace(fault, suspended=False, cut=False))
            case _:
                skipped.append(Skipped(fault.kind, "this fault cannot be injected into a real process"))
    return injected, skipped


class FaultPlan:
    """Fault schedule: `acts` are (seconds since the start, action); `skipped` lists what cannot be injected."""

    def __init__(self, faults: Sequence[Fault], nodes: Sequence[LocalNode], wires: Wires) -> None:
        self.acts: list[tuple[float, Action]] = []
        self.injected, self.skipped = split_faults(faults, emulates=wires.emulates)
        self.crashes = 0
        self._nodes = nodes
        self._wires = wires
        # By node: how many faults hold it down, or paused. It goes on only when the last of them has ended.
        self._downs: Counter[int] = Counter()
        self._pauses: Counter[int] = Counter()
        for span in timeline_of(self.injected):
            self._add(span)
        self.acts.sort(key=lambda act: act[0])

    async def run(self) -> None:
        """Execute each action at its time, counted from now."""
        start = asyncio.get_running_loop().time()
        for at, act in self.acts:
            await asyncio.sleep(max(0.0, start + at - asyncio.get_running_loop().time()))
            await act()

    def _add(self, span: Span) -> None:
        match span.effect:
            case Down(node, wipe):
                self._schedule(span, partial(self._kill, node), partial(self._restart, node, wipe=wipe))
            case Paused(node):
                self._schedule(span, partial(self._suspend, node), partial(self._resume, node))
            case Blocked(pairs):
                self._schedule_command(span, {"do": "shut", "pairs": list(pairs)})
            case Delayed(sender, receiver, extra_ns):
                self._schedule_command(span, {"do": "slow", "a": sender, "b": receiver, "extra": extra_ns})
            case Impairment(faults, nodes, link):
                rates = {"loss_ppm": faults.loss_ppm, "duplicate_ppm": faults.duplicate_ppm}
                rates |= {"reorder_ppm": faults.reorder_ppm, "late_ns": faults.reorder_ns}
                self._schedule_command(span, {"do": "impair", **rates, "nodes": sorted(nodes), "link": link})
            case None if isinstance(churn := span.fault, Churn):
                for turn in range(churn.turns):
                    node, begin, end = churn.turn(turn, len(self._nodes))
                    self._add(Span(begin, end, Crash(begin, node)))
            case _:
                raise NotImplementedError(f"the fault {span.fault.kind} declares on_processes, but has no action")

    def _schedule(self, span: Span, begin: Action, end: Action) -> None:
        self.acts.append((span.begin / SECOND, begin))
        if span.end is not None:
            self.acts.append((span.end / SECOND, end))

    def _schedule_command(self, span: Span, command: dict[str, Any]) -> None:
        send = self._wires.command
        self._schedule(span, partial(send, command), partial(send, command | {"undo": True}))

    async def _kill(self, node: int) -> None:
        self._downs[node] += 1
        if self._downs[node] == 1:
            self.crashes += 1
            await self._nodes[node].kill()

    async def _restart(self, node: int, *, wipe: bool) -> None:
        self._downs[node] -= 1
        if wipe:
            await self._nodes[node].wipe()
        if not self._downs[node]:
            await self._nodes[node].spawn()

    async def _suspend(self, node: int) -> None:
        self._pauses[node] += 1
        if not self._downs[node]:
            await self._nodes[node].suspend()

    async def _resume(self, node: int) -> None:
        self._pauses[node] -= 1
        if not (self._pauses[node] or self._downs[node]):
            await self._nodes[node].resume()

"""Timed injection of a scenario's faults into real processes and their network.

The faults are the simulator's. Each begins `at` a time and has the duration `lasting`, both in ns; a crash or network
fault with duration 0 is permanent. The *wires* are the network between the processes. Only wires that *emulate* can
delay or drop packets, on the commands of `emulator.Emulator.command`.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, replace
from typing import Any

from raclette.deploy.links import Wires
from raclette.deploy.local_network import LocalNode
from raclette.primitives.units import SECOND
from raclette.sim.faults import Churn, Crash, CutLink, Fault, Impair, Partition, Pause, SlowLink, Standstill

Action = Callable[[], Awaitable[None]]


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
        injected, self.skipped = split_faults(faults, emulates=wires.emulates)
        self.crashes = 0
        self._nodes = nodes
        self._wires = wires
        for fault in injected:
            self._add(fault)
        self.acts.sort(key=lambda act: act[0])

    async def run(self) -> None:
        """Execute each action at its time, counted from now."""
        start = asyncio.get_running_loop().time()
        for at, act in self.acts:
            await asyncio.sleep(max(0.0, start + at - asyncio.get_running_loop().time()))
            await act()

    def _schedule(self, time_ns: int, act: Action) -> None:
        self.acts.append((time_ns / SECOND, act))

    def _add(self, fault: Fault) -> None:
        end = fault.at + fault.lasting
        match fault:
            case Crash():
                self._schedule_crash(fault.node, fault.at, end if fault.lasting else None, wipe=fault.wipe)
            case Churn():
                self._schedule_churn(fault)
            case Pause() | Standstill():
                self._schedule(fault.at, lambda: self._suspend(fault.node))
                self._schedule(end, lambda: self._resume(fault.node))
            case Partition():
                self._schedule_network_fault(fault, {"do": "shut", "pairs": fault.pairs()})
            case CutLink():
                self._schedule_network_fault(fault, {"do": "shut", "pairs": [(fault.a, fault.b), (fault.b, fault.a)]})
            case SlowLink():
                self._schedule_network_fault(fault, {"do": "slow", "a": fault.a, "b": fault.b, "extra": fault.extra})
            case Impair():
                rates = {"loss_ppm": fault.loss_ppm, "duplicate_ppm": fault.duplicate_ppm}
                rates |= {"reorder_ppm": fault.reorder_ppm, "late_ns": fault.late_ns}
                self._schedule_network_fault(fault, {"do": "impair", **rates, "nodes": fault.nodes, "link": fault.link})
            case _:
                raise NotImplementedError(f"the fault {fault.kind} declares on_processes, but has no action")

    def _schedule_network_fault(self, fault: Fault, command: dict[str, Any]) -> None:
        """Schedule a command to the emulator for the fault's start, and its reversal for the fault's end."""
        self._schedule(fault.at, lambda: self._command(command))
        if fault.lasting:
            self._schedule(fault.at + fault.lasting, lambda: self._command(command | {"undo": True}))

    async def _command(self, command: dict[str, Any]) -> None:
        await self._wires.command(command)

    def _schedule_crash(self, node: int, at: int, restart_at: int | None, *, wipe: bool = False) -> None:
        """Schedule a kill, and a restart unless `restart_at` is None. With `wipe` the node loses its database."""
        self._schedule(at, lambda: self._kill(node))
        if restart_at is not None:
            self._schedule(restart_at, lambda: self._restart(node, wipe=wipe))

    def _schedule_churn(self, fault: Churn) -> None:
        """Crash and restart one node after another until the fault ends, as the simulator does."""
        nodes = fault.nodes or tuple(range(len(self._nodes)))
        at, turn, until = fault.at, 0, fault.at + fault.lasting
        while at < until:
            restart_at = min(until, at + max(1, fault.away_ns))
            self._schedule_crash(nodes[turn % len(nodes)], at, restart_at)
            at, turn = restart_at, turn + 1

    async def _kill(self, node: int) -> None:
        self.crashes += 1
        await self._nodes[node].kill()

    async def _restart(self, node: int, *, wipe: bool) -> None:
        if wipe:
            await self._nodes[node].wipe()
        await self._nodes[node].spawn()

    async def _suspend(self, node: int) -> None:
        await self._nodes[node].suspend()

    async def _resume(self, node: int) -> None:
        await self._nodes[node].resume()

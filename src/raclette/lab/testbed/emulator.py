"""Network emulator for real processes: it owns a TUN device for each node and forwards their IP packets.

Each node runs in a network namespace whose only route is its device. Packets are delayed by the simulator's network
model (latency, jitter, bandwidth of both ports), then delivered unless lost or blocked. TUN is the only kernel module
needed.

netem is more precise, but has one delay per queue and no per-pair Pareto tables, and sharing the simulator's model
makes the two reports comparable. Loss differs: TCP retransmits a lost packet, while the simulator drops a whole frame.

`namespaces.Namespaces` starts it as `python -m raclette.lab.testbed.emulator`. Commands and replies are JSON lines on
standard input and output.
"""

import asyncio
import json
import os
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Mapping
from heapq import heappop, heappush
from typing import Any

from raclette.primitives.randomness import draw64
from raclette.primitives.units import SECOND
from raclette.sim.models import NetworkModel, delay_number, delay_period, make_model, port_rates, transfer_times
from raclette.sim.network import MILLION, Impairment, LinkFaults
from raclette.sim.ports import FairPort, Transfer
from raclette.system.network import open_tun

# Largest packet; the devices split larger ones, so that a burst costs few system calls.
MTU_BYTES = 16_000
# Packets that wait at most; beyond it new ones are dropped, as a router's queue would.
QUEUE_MAX = 200_000
# Node number of the controller, whose packets are neither delayed nor lost.
CONTROL = -1
# The stream of draws of a link's delay is this bit, the sender and the receiver.
_STREAM_LINK = 1 << 48


class Emulator:
    """Packet forwarder between `devices` (node to descriptor), routed by `addresses` (4 bytes to node)."""

    def __init__(
        self, devices: Mapping[int, int], addresses: Mapping[bytes, int], model: NetworkModel, seed: int
    ) -> None:
        self.counts: Counter[str] = Counter()
        self._devices = dict(devices)
        self._addresses = dict(addresses)
        self._model = model
        self._seed = seed
        # (time, number, receiver, packet); without a packet, the time at which a receiving port is to be served.
        self._waiting: list[tuple[int, int, int, bytes | None]] = []
        self._ports: defaultdict[int, FairPort[bytes]] = defaultdict(FairPort)
        self._wake_at: dict[int, int] = {}
        self._held = 0
        self._period = delay_period(model)
        self._last_begin: dict[tuple[int, int], int] = {}
        self._number = 0
        self._free_at: dict[int, int] = {}
        self._last: dict[tuple[int, int], int] = {}
        self._shut: Counter[tuple[int, int]] = Counter()
        self._extra: Counter[tuple[int, int]] = Counter()
        self._impairments: list[Impairment] = []
        self._timer: asyncio.TimerHandle | None = None

    def listen(self) -> None:
        """Start reading the devices in the running loop."""
        loop = asyncio.get_running_loop()
        for node, descriptor in self._devices.items():
            loop.add_reader(descriptor, self._read, node, descriptor)

    def command(self, words: Mapping[str, Any]) -> dict[str, Any]:
        """Execute one command and return the packet counters. Raises KeyError for an unknown command."""
        kind = words["do"]
        by = -1 if words.get("undo") else 1
        if kind == "shut":
            for a, b in words["pairs"]:
                self._shut[a, b] += by
        elif kind == "slow":
            self._extra[words["a"], words["b"]] += by * words["extra"]
        elif kind == "impair":
            found = Impairment(
                LinkFaults(words["loss_ppm"], words["duplicate_ppm"], words["reorder_ppm"], words["late_ns"]),
                frozenset(words["nodes"]),
                tuple(words["link"]),
            )
            if by > 0:
                self._impairments.append(found)
            else:
                self._impairments.remove(found)
        elif kind != "count":
            raise KeyError(kind)
        return dict(sorted(self.counts.items()))

    def _read(self, node: int, descriptor: int) -> None:
        """Process all packets that the node has sent."""
        now = time.monotonic_ns()
        while True:
            try:
                packet = os.read(descriptor, 65_535)
            except BlockingIOError:
                break
            receiver = self._addresses.get(packet[16:20]) if len(packet) >= 20 and packet[0] >> 4 == 4 else None
            if receiver is not None:
                self._send(now, node, receiver, packet)
        self._wake()

    def _send(self, now: int, sender: int, receiver: int, packet: bytes) -> None:
        if CONTROL in (sender, receiver):
            self._write(receiver, packet)
            return
        self.counts["packets"] += 1
        self.counts["bytes"] += len(packet)
        model = self._model
        sending, receiving, path = transfer_times(
            len(packet), model.bandwidth(sender, receiver), port_rates(model, sender)[0], port_rates(model, receiver)[1]
        )
        start = max(now, self._free_at.get(sender, 0))
        self._free_at[sender] = start + sending
        draw = self._draw
        if self._shut[sender, receiver] > 0:
            self.counts["lost"] += 1
            return
        delay = model.delay(sender, receiver, self._delay_draw(sender, receiver, start))
        arrival = start + path + delay + self._extra[sender, receiver]
        late, again = False, 0
        for number, impairment in enumerate(self._impairments):
            if not impairment.covers(sender, receiver):
                continue
            faults = impairment.faults
            if draw(8 * number + 1) * MILLION >> 64 < faults.loss_ppm:
                self.counts["lost"] += 1
                return
            if draw(8 * number + 2) * MILLION >> 64 < faults.reorder_ppm:
                late, arrival = True, arrival + (draw(8 * number + 3) * faults.reorder_ns >> 64)
            if draw(8 * number + 4) * MILLION >> 64 < faults.duplicate_ppm:
                again = 1 + (draw(8 * number + 5) * faults.reorder_ns >> 64)
        begin = arrival - receiving
        if not late:
            begin = self._last_begin[sender, receiver] = max(begin, self._last_begin.get((sender, receiver), 0))
            arrival = self._last[sender, receiver] = max(arrival, self._last.get((sender, receiver), 0) + 1)
        self._queue(begin, receiver, Transfer(sender, receiving, arrival, packet))
        if again:
            self._queue(begin + again, receiver, Transfer(sender, receiving, arrival + again, packet))

    def _delay_draw(self, sender: int, receiver: int, start: int) -> int:
        if not self._period:
            return self._draw(0)
        stream = _STREAM_LINK | sender << 24 | receiver
        return draw64(self._seed, stream, delay_number(draw64(self._seed, stream, 0), self._period, start, 0))

    def _queue(self, begin: int, receiver: int, transfer: Transfer[bytes]) -> None:
        """Hold a packet until it is due and the receiving port, which it reaches at `begin`, has finished it."""
        if self._held >= QUEUE_MAX:
            self.counts["overflow"] += 1
            return
        self._held += 1
        if transfer.left:
            self._ports[receiver].add(begin, transfer)
        self._schedule(transfer.due, receiver, None if transfer.left else transfer.item)

    def _schedule(self, time_ns: int, receiver: int, packet: bytes | None) -> None:
        self._number += 1
        heappush(self._waiting, (time_ns, self._number, receiver, packet))

    def _wake(self) -> None:
        """Deliver the packets that are due and set a timer for the rest."""
        waiting = self._waiting
        now = time.monotonic_ns()
        while waiting and waiting[0][0] <= now:
            _, _, receiver, packet = heappop(waiting)
            for ready in self._serve(now, receiver) if packet is None else [packet]:
                self._held -= 1
                self._write(receiver, ready)
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if waiting:
            wait = (waiting[0][0] - now) / SECOND
            self._timer = asyncio.get_running_loop().call_later(wait, self._wake)

    def _serve(self, now: int, receiver: int) -> list[bytes]:
        """Return the packets that a receiving port has finished, and schedule its next late one."""
        port = self._ports[receiver]
        finished = port.advance(now)
        again = port.late_finish(now)
        if again is not None and again != self._wake_at.get(receiver):
            self._wake_at[receiver] = again
            self._schedule(again, receiver, None)
        return [transfer.item for transfer in finished]

    def _write(self, receiver: int, packet: bytes) -> None:
        try:
            os.write(self._devices[receiver], packet)
        except OSError:  # the device is down or full: lost, as on any wire
            self.counts["lost"] += 1

    def _draw(self, purpose: int) -> int:
        return draw64(self._seed, purpose, self.counts["packets"])


async def serve(setup: Mapping[str, Any]) -> None:
    """Open the devices, report readiness, and execute commands until standard input ends."""
    from raclette.lab.testbed.namespaces import network_from_json

    devices = {int(node): open_tun(name) for node, name in setup["devices"].items()}
    addresses = {bytes(map(int, address.split("."))): node for address, node in setup["addresses"].items()}
    model = make_model(network_from_json(setup["network"]), setup["nodes"], setup["seed"])
    emulator = Emulator(devices, addresses, model, setup["seed"])
    emulator.listen()
    _answer({"ready": True})
    reader = asyncio.StreamReader(limit=1 << 20)
    loop = asyncio.get_running_loop()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    while line := await reader.readline():
        _answer(emulator.command(json.loads(line)))


def _answer(words: Mapping[str, Any]) -> None:
    sys.stdout.write(json.dumps(words) + "\n")
    sys.stdout.flush()


if __name__ == "__main__":
    asyncio.run(serve(json.loads(sys.stdin.readline())))

"""Network emulator for real processes: it owns a TUN device for each node and forwards their IP packets.

Each node runs in a network namespace whose only route is its device. Packets are delayed by the simulator's network
model (latency, jitter, bandwidth of both ports), then delivered unless lost or blocked. TUN is the only kernel module
needed.

`_read` takes a packet from its sender's device. `_send` computes when it is *due*: its arrival if nothing else is being
downloaded. `_queue` hands it to the receiver's *port*, which shares the download bandwidth among senders and so may
delay it further. `_deliver_due` then writes it to the receiver's device. A *link* is one direction between two nodes.

Linux's netem is more precise, but has one delay per queue and no per-pair Pareto tables of delays. Sharing the
simulator's model also makes the reports of real and simulated runs comparable. Loss differs: TCP retransmits a lost
packet, while the simulator drops a whole message.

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
from raclette.system.devices import open_tun

# Largest packet; the devices split larger ones, so that a burst costs few system calls.
MTU_BYTES = 16_000
# The maximum number of queued packets. Further packets are dropped, as in a router.
QUEUE_MAX = 200_000
# Node number of the controller, the process that runs the test. Its packets are neither delayed nor lost.
CONTROL = -1
# `draw64(seed, stream, index)` gives 64 random bits. A link's stream number combines this bit, sender and receiver.
_STREAM_LINK = 1 << 48


class Emulator:
    """Packet forwarder between `devices` (node to descriptor), routed by `addresses` (4 bytes to node)."""

    def __init__(
        self, devices: Mapping[int, int], addresses: Mapping[bytes, int], model: NetworkModel, seed: int
    ) -> None:
        self.counts: Counter[str] = Counter()  # "packets", "bytes", "lost", "overflow"; the first also indexes `_draw`
        self._devices = dict(devices)
        self._addresses = dict(addresses)
        self._model = model
        self._seed = seed
        # Heap of (monotonic ns, sequence number, receiver, packet). An entry without a packet calls `_advance_port`.
        self._due_heap: list[tuple[int, int, int, bytes | None]] = []
        # By receiver: its port, and the last wake-up that `_advance_port` scheduled, so as not to schedule it twice.
        self._ports: defaultdict[int, FairPort[bytes]] = defaultdict(FairPort)
        self._wake_at: dict[int, int] = {}
        self._queued_packets = 0  # packets in the heap and in the ports
        # How long a link keeps one random delay; with 0, each packet has its own.
        self._delay_period_ns = delay_period(model)
        # By link (sender, receiver): when its latest packet begins to arrive, and when that packet is due.
        # Neither counts packets that a fault reorders or adds.
        self._last_begin: dict[tuple[int, int], int] = {}
        self._last_arrival: dict[tuple[int, int], int] = {}
        self._sequence = 0  # keeps heap entries of equal time in the order of insertion
        self._sender_free_at: dict[int, int] = {}  # by sender: when it has finished sending its earlier packets
        # By link: the number of active faults that block it, and the delay (ns) that faults add.
        self._blocked: Counter[tuple[int, int]] = Counter()
        self._extra_delay_ns: Counter[tuple[int, int]] = Counter()
        self._impairments: list[Impairment] = []
        self._timer: asyncio.TimerHandle | None = None

    def listen(self) -> None:
        """Start reading the devices in the running loop."""
        loop = asyncio.get_running_loop()
        for node, descriptor in self._devices.items():
            loop.add_reader(descriptor, self._read, node, descriptor)

    def command(self, request: Mapping[str, Any]) -> dict[str, Any]:
        """Execute one command and return the packet counters. Raises KeyError for an unknown command.

        `request` is the command's JSON object. Its "do" is "shut" (block links), "slow" (delay a link), "impair" (lose,
        duplicate or reorder packets) or "count" (change nothing). With "undo", it reverts the same earlier command.
        """
        kind = request["do"]
        sign = -1 if request.get("undo") else 1
        if kind == "shut":
            for a, b in request["pairs"]:
                self._blocked[a, b] += sign
        elif kind == "slow":
            self._extra_delay_ns[request["a"], request["b"]] += sign * request["extra"]  # from node "a" to node "b"
        elif kind == "impair":
            # It covers the one "link", or else all links of "nodes", or all links if both are empty. Rates are in parts
            # per million; "late_ns" bounds the delay of a reordered packet or a duplicate.
            impairment = Impairment(
                LinkFaults(request["loss_ppm"], request["duplicate_ppm"], request["reorder_ppm"], request["late_ns"]),
                frozenset(request["nodes"]),
                tuple(request["link"]),
            )
            if sign > 0:
                self._impairments.append(impairment)
            else:
                self._impairments.remove(impairment)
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
            # Only IPv4 is routed. Bytes 16 to 19 of its header are the destination address.
            receiver = self._addresses.get(packet[16:20]) if len(packet) >= 20 and packet[0] >> 4 == 4 else None
            if receiver is not None:
                self._send(now, node, receiver, packet)
        self._deliver_due()

    def _send(self, now: int, sender: int, receiver: int, packet: bytes) -> None:
        """Apply the network model and the active faults to a packet, and queue it unless it is lost."""
        if CONTROL in (sender, receiver):
            self._write(receiver, packet)
            return
        self.counts["packets"] += 1
        self.counts["bytes"] += len(packet)
        model = self._model
        link_rate = model.bandwidth(sender, receiver)
        upload_rate, _ = port_rates(model, sender)
        _, download_rate = port_rates(model, receiver)
        # `path_ns` is the transfer time over the whole path if nothing else uses it.
        upload_ns, download_ns, path_ns = transfer_times(len(packet), link_rate, upload_rate, download_rate)
        send_start = max(now, self._sender_free_at.get(sender, 0))
        self._sender_free_at[sender] = send_start + upload_ns
        draw = self._draw
        if self._blocked[sender, receiver] > 0:  # a lost packet has still used the sender's bandwidth
            self.counts["lost"] += 1
            return
        delay = model.delay(sender, receiver, self._delay_draw(sender, receiver, send_start))
        arrival = send_start + path_ns + delay + self._extra_delay_ns[sender, receiver]
        reordered, copy_delay = False, 0  # a duplicate follows after `copy_delay` ns; 0: none
        for number, impairment in enumerate(self._impairments):
            if not impairment.covers(sender, receiver):
                continue
            faults = impairment.faults
            # `draw(...) * n >> 64` is uniform below n. Each impairment has 8 streams, and uses one per decision.
            if draw(8 * number + 1) * MILLION >> 64 < faults.loss_ppm:
                self.counts["lost"] += 1
                return
            if draw(8 * number + 2) * MILLION >> 64 < faults.reorder_ppm:
                reordered, arrival = True, arrival + (draw(8 * number + 3) * faults.reorder_ns >> 64)
            if draw(8 * number + 4) * MILLION >> 64 < faults.duplicate_ppm:
                copy_delay = 1 + (draw(8 * number + 5) * faults.reorder_ns >> 64)
        # The download overlaps the rest of the transfer: it starts so that an idle port finishes at `arrival`.
        receive_start = arrival - download_ns
        # Jitter alone must not let a packet overtake an earlier one on its link.
        if not reordered:
            receive_start = self._last_begin[sender, receiver] = max(
                receive_start, self._last_begin.get((sender, receiver), 0)
            )
            arrival = self._last_arrival[sender, receiver] = max(
                arrival, self._last_arrival.get((sender, receiver), 0) + 1
            )
        self._queue(receive_start, receiver, Transfer(sender, download_ns, arrival, packet))
        if copy_delay:
            self._queue(
                receive_start + copy_delay, receiver, Transfer(sender, download_ns, arrival + copy_delay, packet)
            )

    def _delay_draw(self, sender: int, receiver: int, start: int) -> int:
        """Return the random bits for the delay of a packet sent at `start`; a link keeps them for one period."""
        if not self._delay_period_ns:
            return self._draw(purpose=0)
        stream = _STREAM_LINK | sender << 24 | receiver
        link_key = draw64(self._seed, stream, 0)  # shifts this link's periods against those of other links
        period_index = delay_number(link_key, self._delay_period_ns, start, number=0)  # a period makes `number` unused
        return draw64(self._seed, stream, period_index)

    def _queue(self, begin: int, receiver: int, transfer: Transfer[bytes]) -> None:
        """Hold a packet until it is due and the receiving port, which it reaches at `begin`, has finished it."""
        if self._queued_packets >= QUEUE_MAX:
            self.counts["overflow"] += 1
            return
        self._queued_packets += 1
        # `left` is the time that the packet needs at the receiving port; 0 if the model has no such port.
        # Either the port holds the packet (`item`) and the heap only a wake-up, or the heap holds the packet.
        if transfer.left:
            self._ports[receiver].add(begin, transfer)
        self._schedule(transfer.due, receiver, None if transfer.left else transfer.item)

    def _schedule(self, time_ns: int, receiver: int, packet: bytes | None) -> None:
        self._sequence += 1
        heappush(self._due_heap, (time_ns, self._sequence, receiver, packet))

    def _deliver_due(self) -> None:
        """Deliver the packets that are due and set a timer for the rest."""
        heap = self._due_heap
        now = time.monotonic_ns()
        while heap and heap[0][0] <= now:
            _, _, receiver, packet = heappop(heap)
            for ready in self._advance_port(now, receiver) if packet is None else [packet]:
                self._queued_packets -= 1
                self._write(receiver, ready)
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
        if heap:
            wait = (heap[0][0] - now) / SECOND
            self._timer = asyncio.get_running_loop().call_later(wait, self._deliver_due)

    def _advance_port(self, now: int, receiver: int) -> list[bytes]:
        """Return the packets that a receiving port has finished.

        If congestion has made the packet in service overdue, schedule another call for the time when it will finish.
        """
        port = self._ports[receiver]
        finished = port.advance(now)
        finish_at = port.late_finish(now)
        if finish_at is not None and finish_at != self._wake_at.get(receiver):
            self._wake_at[receiver] = finish_at
            self._schedule(finish_at, receiver, None)
        return [transfer.item for transfer in finished]

    def _write(self, receiver: int, packet: bytes) -> None:
        try:
            os.write(self._devices[receiver], packet)
        except OSError:  # the device is down or full: lost, as on any wire
            self.counts["lost"] += 1

    def _draw(self, purpose: int) -> int:
        """Return 64 random bits for the current packet, independent for each `purpose`."""
        return draw64(self._seed, purpose, self.counts["packets"])


async def serve(setup: Mapping[str, Any]) -> None:
    """Open the devices, report readiness, and execute commands until standard input ends.

    `setup` is the first input line. Its "devices" maps nodes to device names, and "addresses" IP addresses to nodes.
    """
    from raclette.lab.testbed.namespaces import network_from_json

    devices = {int(node): open_tun(name) for node, name in setup["devices"].items()}
    addresses = {bytes(map(int, address.split("."))): node for address, node in setup["addresses"].items()}
    model = make_model(network_from_json(setup["network"]), setup["nodes"], setup["seed"])
    emulator = Emulator(devices, addresses, model, setup["seed"])
    emulator.listen()
    _write_reply({"ready": True})
    reader = asyncio.StreamReader(limit=1 << 20)
    loop = asyncio.get_running_loop()
    await loop.connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    while line := await reader.readline():
        _write_reply(emulator.command(json.loads(line)))


def _write_reply(reply: Mapping[str, Any]) -> None:
    sys.stdout.write(json.dumps(reply) + "\n")
    sys.stdout.flush()


if __name__ == "__main__":
    asyncio.run(serve(json.loads(sys.stdin.readline())))

"""What happens to a network during a soak. Each event ends with all nodes running; EVENTS lists them."""

import asyncio
import re
import shutil
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import NamedTuple

from raclette.chain.limits import RETENTION
from raclette.protocols.terms.renewals import CODE_PATTERN
from soak.network import Network, Node, SoakFailed, each
from soak.run import Soak

# Range of the seconds for which a node is away.
AWAY_S = 1, 12
VALIDATORS_MAX = 7
# About the time from complete approvals to the start of the next term.
BORDER_S = 0.1
# Blocks that are awaited at once, well within the patience for one step.
STRIDE = 50
BACKUP = "chain.backup"


def _draw(soak: Soak, count: int) -> list[Node]:
    return soak.random.sample(soak.network.validators, min(count, len(soak.network.validators)))


async def _interrupt(soak: Soak, name: str, count: int, leave=Node.kill, come_back=Node.start) -> None:
    nodes, seconds = _draw(soak, count), soak.random.uniform(*AWAY_S)
    soak.say(f"  {', '.join(node.name for node in nodes)} for {seconds:.0f} s")
    async with soak.measuring(name):
        await each(nodes, leave)
        await asyncio.sleep(seconds)
        await each(nodes, come_back)


async def join(soak: Soak, count: int) -> list[Node]:
    """Start new nodes, each from the address of a random validator."""
    first, *others = soak.random.choices(soak.network.validators, k=count)
    # The first creates the wallet's account.
    return [await soak.network.join(first), *await each(others, soak.network.join)]


async def retire(soak: Soak, nodes: Sequence[Node]) -> None:
    """Stop nodes for good, once what they have acknowledged is final."""
    for node in nodes:
        node.is_open = False
    await soak.load.drain(list(nodes))
    await each(nodes, Node.stop)


def _is_decided(said: dict, term: int) -> bool:
    return said["term"] == term or any(not proposal["lacks"] for proposal in said["proposals"])


async def _approve(network: Network, signers: Sequence[Node], words: Sequence[str]) -> None:
    """Run `raclette validators WORDS` for one signer after the other, until the approvals are complete."""
    for node in signers:
        await node.terms(lambda said: not said["syncing"], "the end of its sync")
        await network.command("validators", *words, "--config", node.config, "--yes")
        if _is_decided(await node.terms(), network.term):
            return


async def _kill_during(soak: Soak, approval: Coroutine, count: int) -> None:
    """Kill random nodes when the first of them has complete approvals, and start them again."""
    victims = soak.random.sample(soak.network.running, count)
    async with asyncio.TaskGroup() as group:
        approving = group.create_task(approval)
        await victims[0].terms(lambda said: _is_decided(said, soak.network.term), "complete approvals")
        approving.cancel()
        await asyncio.sleep(soak.random.uniform(0, BORDER_S))
        await each(victims, Node.kill)
    soak.say(f"  killed {', '.join(node.name for node in victims)}")
    await each(victims, Node.start)


async def change(soak: Soak, name: str, old: Sequence[Node], new: Sequence[Node], *, kills: int = 0) -> None:
    """Remove `old`, add `new`, or replace them in pairs; kill `kills` nodes at the border; then stop `old`."""
    network = soak.network
    if len(old) == len(new):
        words = ["replace", *(node.id for pair in zip(old, new, strict=True) for node in pair)]
    else:
        words = ["remove" if old else "add", *(node.id for node in old or new)]
    signers = [node for node in _draw(soak, len(network.validators)) if node.is_expected]
    network.term += 1
    network.validators = [node for node in (*network.validators, *new) if node not in old]
    soak.say(f"  term {network.term}: {', '.join(node.name for node in network.validators)}")
    async with soak.measuring(name):
        approval = _approve(network, signers, words)
        await (_kill_during(soak, approval, kills) if kills else approval)
        for node in network.running:
            said = await node.terms(lambda said: said["term"] == network.term, f"term {network.term}")
            if {one["id"] for one in said["validators"]} != {one.id for one in network.validators}:
                raise SoakFailed(f"{node.name}: term {network.term} has other validators: {said['validators']}")
        await network.level()
        await retire(soak, [node for node in old if node.is_expected])


async def latecomer(soak: Soak) -> None:
    """A new node joins, and leaves."""
    async with soak.measuring("latecomer"):
        nodes = await join(soak, 1)
    await retire(soak, nodes)


async def replace(soak: Soak) -> None:
    """A new node replaces a validator."""
    await change(soak, "replace", _draw(soak, 1), await join(soak, 1))


async def replace_all(soak: Soak) -> None:
    """New nodes replace all validators at one border; an observer that knew only those goes on."""
    old = list(soak.network.validators)
    observer, *new = await join(soak, 1 + len(old))
    await change(soak, "replace-all", old, new)
    await soak.recover()
    await retire(soak, [observer])


async def replace_lost(soak: Soak) -> None:
    """A validator is away while it is replaced; then it catches up and leaves."""
    (lost,) = _draw(soak, 1)
    new = await join(soak, 1)
    await retire(soak, [lost])
    await change(soak, "replace-lost", [lost], new)
    await lost.start()
    await soak.recover()
    await retire(soak, [lost])


async def sleeper(soak: Soak) -> None:
    """A validator is away during two borders, and comes back with the addresses that it had."""
    away, first, second = _draw(soak, 3)
    await retire(soak, [away])
    for old in (first, second):
        await change(soak, "sleeper", [old], [await soak.network.join(second)])
    await away.start()
    await soak.recover()


async def kill_at_border(soak: Soak) -> None:
    """Up to all nodes are killed at a border that replaces one or two validators."""
    old = _draw(soak, soak.random.randint(1, 2))
    new = await join(soak, len(old))
    await change(soak, "kill-at-border", old, new, kills=soak.random.randint(1, len(soak.network.running)))


async def resize(soak: Soak) -> None:
    """The set shrinks to one validator, grows to seven, and returns to its size."""
    size = len(soak.network.validators)
    await change(soak, "shrink to 1", _draw(soak, size - 1), [])
    await change(soak, "grow to 7", [], await join(soak, VALIDATORS_MAX - 1))
    await change(soak, f"shrink to {size}", _draw(soak, VALIDATORS_MAX - size), [])


async def _grow_to(soak: Soak, number: int) -> None:
    node = soak.network.validators[0]
    while (final := await node.final()) < number:
        await node.reach(min(number, final + STRIDE))


async def prune(soak: Soak) -> None:
    """One more validator gets `keep_blocks`, unless it is the last without; all that have it must delete blocks."""
    network = soak.network
    others = [node for node in network.validators if node not in network.pruning]
    async with soak.measuring("prune"):
        if len(others) > 1:
            node = soak.random.choice(others)
            soak.say(f"  {node.name} keeps {RETENTION.keep_min} blocks")
            await node.stop()
            node.configure(keep_blocks=RETENTION.keep_min)
            node.is_recorded = True
            network.pruning.append(node)
            await node.start()
        for node in [node for node in network.validators if node in network.pruning]:
            before = await node.first()
            await _grow_to(soak, before + RETENTION.keep_min + STRIDE)

            async def has_pruned(node: Node = node, before: int = before) -> bool:
                return await node.first() > before

            await node.until(has_pruned, f"pruning beyond block {before}")
            soak.say(f"  {node.name} has pruned the blocks below {await node.first()}")


async def restore(soak: Soak) -> None:
    """A validator loses its database, gets another's backup, and gets its vote back as its status advises."""
    lost, source = _draw(soak, 2)
    async with soak.measuring("restore"):
        await soak.network.command("db", "backup", source.data, soak.network.folder / BACKUP)
        await retire(soak, [lost])
        await _restore(soak, lost, source)


async def old_machine(soak: Soak) -> None:
    """A validator is restored and renewed. Its old machine boots beside it twice, and must be `replaced` each time."""
    network = soak.network
    lost, source = _draw(soak, 2)
    async with soak.measuring("old-machine"):
        await network.command("db", "backup", source.data, network.folder / BACKUP)
        await retire(soak, [lost])
        old = network.copy(lost)
        await _restore(soak, lost, source)
        old.is_recorded = True
        for _ in range(2):
            await old.start()
            old.is_open = False
            await _await_status(old, "`replaced` without peers", condition="replaced", peers=0)
            soak.say(f"  {old.name} is replaced")
            await lost.reach(await source.final() + 1)
            await old.stop()
        await _prove_vote(soak, source)


async def _await_status(node: Node, what: str, **wanted: object) -> None:
    async def holds() -> bool:
        return wanted.items() <= (await node.client.call("raclette_status")).items()

    await node.until(holds, what)


async def _prove_vote(soak: Soak, other: Node) -> None:
    """Make blocks without another validator: of four, the quorum then needs the renewed one."""
    await retire(soak, [other])
    await soak.recover()
    await other.start()


async def _restore(soak: Soak, lost: Node, source: Node) -> None:
    """Replace a stopped validator's database with the backup of `source`, and let it vote again."""
    shutil.rmtree(lost.data / "db")
    found = await soak.network.command("db", "restore", soak.network.folder / BACKUP, lost.data)
    soak.say(f"  {lost.name} has {source.name}'s blocks {found['first']} to {found['head']}")
    lost.is_recorded = True
    await lost.start()
    await soak.recover()
    await _give_vote_back(soak, lost)


async def _give_vote_back(soak: Soak, lost: Node) -> None:
    network = soak.network

    async def health() -> dict | None:
        said = await lost.client.call("raclette_status")
        return said if said["ready"] else None

    conditions = (await lost.until(health, "the end of its sync"))["conditions"]
    advice = " ".join(one["helps"] for one in conditions if one["name"] == "lost-record")
    if code := re.search(CODE_PATTERN, advice):
        ids = {node.id for node in network.validators}
        for node in network.validators:
            await node.terms(lambda said: ids <= {one["id"] for one in said["nodes"]}, "links to all validators")
        network.term += 1
        await _approve(network, _draw(soak, len(ids)), ["renew", code[0]])
        for node in network.running:
            await node.terms(lambda said: said["term"] == network.term, f"term {network.term}")
        soak.say(f"  term {network.term} renews its seat")
    elif advice:
        await retire(soak, [lost])
        await network.command("db", "sign-again", lost.data, "--yes")
        await lost.start()


async def snapshot(soak: Soak) -> None:
    """A new node joins by snapshot, as soon as the chain is long enough for one, and replaces a validator."""
    await _grow_to(soak, RETENTION.keep_min + STRIDE)
    async with soak.measuring("snapshot"):
        (node,) = await join(soak, 1)
    first = await node.first()
    if node.way != "snapshot" or not first:
        raise SoakFailed(f"{node.name} joined by {node.way} with first block {first}; expected a snapshot")
    soak.say(f"  {node.name} begins with block {first}")
    await change(soak, "snapshot, replace", _draw(soak, 1), [node])


class Event(NamedTuple):
    """A row of the table. `needs_terms`: only for protocols whose validators can change.

    `needs_length`: not for protocols whose blocks are mined, which would take over an hour to make enough.
    """

    happen: Callable[[Soak], Awaitable[None]]
    needs_terms: bool = False
    needs_length: bool = False


EVENTS = {
    "kill": Event(lambda soak: _interrupt(soak, "kill", 1)),
    "kill-two": Event(lambda soak: _interrupt(soak, "kill-two", 2)),
    "kill-all": Event(lambda soak: _interrupt(soak, "kill-all", VALIDATORS_MAX)),
    "pause": Event(lambda soak: _interrupt(soak, "pause", 1, Node.suspend, Node.resume)),
    "restart": Event(lambda soak: _interrupt(soak, "restart", 1, Node.stop)),
    "latecomer": Event(latecomer),
    "restore": Event(restore),
    "old-machine": Event(old_machine, needs_terms=True),
    "prune": Event(prune, needs_length=True),
    "snapshot": Event(snapshot, needs_terms=True),
    "replace": Event(replace, needs_terms=True),
    "replace-all": Event(replace_all, needs_terms=True),
    "replace-lost": Event(replace_lost, needs_terms=True),
    "sleeper": Event(sleeper, needs_terms=True),
    "kill-at-border": Event(kill_at_border, needs_terms=True),
    "resize": Event(resize, needs_terms=True),
}

"""Checker `one-vote` for ledgers with elections: only enrolled voters vote, once each, and the tally matches a recount.

The recount reads genesis and the successful transactions of an honest node's branch.
"""

from collections.abc import Sequence

from raclette.chain.genesis import Genesis, address
from raclette.chain.header import Header
from raclette.chain.transaction import EthereumTransaction
from raclette.ledgers import ledger_of
from raclette.ledgers.poll.actions import POLL_ADDRESS, Action, Commit, Enrol, Open, Reveal, Vote, decode_action
from raclette.node.view import NodeView
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.world import World


class Recount:
    """Independent count of a branch's votes. `faults` describes each action that the ledger should have refused.

    A vote is either open (`Vote`), or sealed: a `Commit` and later its `Reveal`.
    """

    def __init__(self, genesis: Genesis) -> None:
        accounts = {address(text, "alloc") for text in genesis.alloc}
        self.enrolled: set[tuple[bytes, bytes]] = set()  # (election's name, voter's address)
        for election in genesis.ledger_parameters.get("elections", ()):
            listed = election["voters"]  # "alloc" stands for all accounts of genesis
            voters = accounts if listed == "alloc" else {address(text, "voters") for text in listed}
            self.enrolled |= {(election["id"].encode(), voter) for voter in voters}
        self.votes: dict[bytes, dict[bytes, int]] = {}  # election's name -> voter -> choice
        self.committed: set[tuple[bytes, bytes]] = set()  # as `enrolled`
        self.faults: list[str] = []

    def take(self, voter: bytes, action: Action) -> None:
        """Count one executed action."""
        if isinstance(action, Open | Enrol):
            name = action.election.name if isinstance(action, Open) else action.name
            self.enrolled |= {(name, each) for each in action.voters}
        if not isinstance(action, Vote | Commit | Reveal):
            return
        key = (action.name, voter)
        who = f"0x{voter.hex()[:8]} in {action.name.decode()}"
        counted = self.votes.setdefault(action.name, {})
        if key not in self.enrolled:
            self.faults.append(f"{who} voted without being enrolled")
        if isinstance(action, Commit):
            if key in self.committed:
                self.faults.append(f"{who} has committed to two ballots")
            self.committed.add(key)
            return
        if isinstance(action, Reveal) and key not in self.committed:
            self.faults.append(f"{who} revealed a vote without a commitment")
        if voter in counted:
            self.faults.append(f"{who} has voted twice")
        counted[voter] = action.choice

    def counts(self, name: bytes, choices: int) -> list[int]:
        """Return the votes for each choice."""
        chosen = list(self.votes.get(name, {}).values())
        return [chosen.count(number) for number in range(choices)]


class OneVote(Base):
    """Recount of every honest node's branch."""

    name = "one-vote"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._genesis = subject.genesis
        self._ledger = ledger_of(subject.genesis)

    def finish(self, world: World) -> None:
        checked_heads: set[bytes] = set()
        for host in world.hosts:
            if not (host.honest and host.alive):
                continue
            view = self.view_of(host)
            if view.head.hash not in checked_heads:
                checked_heads.add(view.head.hash)
                for fault in self._check_branch(view, view.head)[:1]:
                    self.report(world, host.index, fault)

    def _check_branch(self, view: NodeView, head: Header) -> Sequence[str]:
        """Recount the branch up to `head`, and describe its forbidden actions and wrong tallies."""
        recount = Recount(self._genesis)
        for number in range(1, head.number + 1):
            header = view.canonical(number)
            block = view.block(header.hash) if header is not None else None
            receipts = view.receipts(header.hash) if header is not None else None
            for index, raw in enumerate(block.transactions if block is not None else ()):
                transaction = self._ledger.decode(raw)
                detail: EthereumTransaction = transaction.detail
                if detail.to == POLL_ADDRESS and (receipts is None or receipts[index].succeeded):
                    action = decode_action(detail.data, transaction.sender)
                    if isinstance(action, Action):  # actions of elections with encrypted ballots are not recounted
                        recount.take(transaction.sender, action)
        return [*recount.faults, *self._check_tallies(view, head, recount)]

    def _check_tallies(self, view: NodeView, head: Header, recount: Recount) -> list[str]:
        """Describe each tally that differs from the recount."""
        state, differences = view.state(head.hash), []
        for name in recount.votes if state is not None else ():
            tally = self._ledger.query("tally", [name], state) if state is not None else None
            counts = list(tally["counts"].values()) if tally is not None else []
            recounted = recount.counts(name, len(counts))
            if counts != recounted:
                differences.append(f"the tally of {name.decode()} is {counts}, a recount gives {recounted}")
        return differences

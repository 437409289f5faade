"""Distributed voting at a prompt. All instances of this program vote in the same election.

On one machine:

    python voting.py ann                   # prints where it listens
    python voting.py bob 127.0.0.1:PORT    # joins ann

On several machines, with a tracker on babylon1:

    python voting.py --be-tracker --listen 0.0.0.0:7044        # on babylon1
    python voting.py ann --tracker babylon1:7044               # on any machine

If all voters' machines have firewalls, also run one peer on babylon1.

The votes end with the last peer, unless one keeps its chain: python voting.py ann --folder ann

This program defines the rule: one vote for each voter id, for any candidate. Voter ids are not authenticated.
For votes signed with enrolled keys see `raclette docs elections`.
"""

import argparse
import sys
import threading
import time
from collections import Counter
from collections.abc import Iterable, Iterator

from raclette import Answer, Peer, Record, Tracker
from raclette.library import History, Lag
from raclette.primitives.errors import RacletteError

WATCH_SECONDS = 365 * 24 * 60 * 60
# Longest wait for missing blocks before a tally.
FETCH_SECONDS = 10


def check_duplicate(voters: list[str]) -> bool:
    """Return whether a voter id is in the list twice."""
    return len(voters) != len(set(voters))


def is_valid_vote(record: Record, past: Iterable[Record]) -> bool:
    """Accept one vote for each voter id. Every peer calls this for every vote, with the votes before it."""
    vote = record.value
    if set(vote) != {"voter", "choice"} or not all(isinstance(text, str) and text for text in vote.values()):
        return False
    if isinstance(past, History):  # a chain has an index; a plain list of votes needs a scan
        return not past.has("voter", vote["voter"])
    return not check_duplicate([*{earlier.value["voter"] for earlier in past}, vote["voter"]])


def make_vote(voter: str, choice: str) -> dict[str, str]:
    """Return the record of a vote."""
    return {"voter": voter, "choice": choice}


def tally_votes(records: Iterable[Record]) -> Iterator[str]:
    """Yield a line with the votes of each candidate, most votes first."""
    tally = Counter(record.value["choice"] for record in records)
    for choice, votes in tally.most_common():
        # Other peers wrote these names, so control characters must not reach the terminal.
        yield f"{choice if choice.isprintable() else repr(choice)}: {votes}"


def describe_lag(lag: Lag) -> str:
    """Return a line that says how far the peer is behind."""
    state = "Fetching votes" if lag.is_fetching else "Waiting for votes that a peer has reported"
    return f"{state}: block {lag.height:,} of {lag.highest:,}"


class VotingMachine:
    """The prompt of one peer."""

    def __init__(self, peer: Peer) -> None:
        self.peer = peer
        # This peer's votes by voter id. Another branch can still replace their blocks.
        self.added: dict[str, Answer] = {}

    def watch(self) -> None:
        """Report each added vote that the chain loses, until the peer is closed."""
        while self.peer.wait_until(self.report_lost, timeout=WATCH_SECONDS):
            pass

    def report_lost(self) -> bool:
        """Report the votes that no longer count; return whether there were any."""
        lost = [voter for voter, answer in self.added.copy().items() if self.peer.outcome(answer) == -1]
        for voter in lost:
            if self.added.pop(voter, None) is not None:  # the other thread may have reported it
                print(f"\nVote of {voter} is lost: another peer's vote with this voter id counts instead", flush=True)
        return bool(lost)

    def start_voting(self) -> None:
        """Ask for options until the user quits."""
        threading.Thread(target=self.watch, daemon=True).start()
        while True:
            if isolation := self.peer.isolation:
                print(f"Warning: votes and tally are not shared with the other voters. {isolation}")
            if lag := self.peer.lag:
                print(describe_lag(lag))
            option = input("Enter option ('a' add record, 'd' display tally, 'q' quit): ").strip()
            if option == "q":
                return
            if option == "a":
                voter = input("Enter voter id: ").strip()
                self.mining(make_vote(voter, input("Enter choice: ").strip()))
            elif option == "d":
                self.display_tally()
            elif option:
                print(f"Unknown option {option!r}")

    def display_tally(self) -> None:
        """Show the progress of a fetch, then print the tally, marked if blocks are still missing."""
        deadline = time.monotonic() + FETCH_SECONDS
        while (lag := self.peer.lag) and lag.is_fetching and time.monotonic() < deadline:
            print(describe_lag(lag), flush=True)
            time.sleep(1)
        records = self.peer.get_data(timeout=0)
        # A fetch may end or begin during the read, so the lag before it counts as well as the lag after it.
        if lag or self.peer.lag:
            print("Partial tally, since this peer is behind; try again later")
        print("\n".join(tally_votes(records)) or "No votes yet")

    def mining(self, vote: dict[str, str]) -> None:
        """Add a vote and wait for its block."""
        answer: Answer = self.peer.add_data(vote)
        if answer == 0:
            print(f"Try again later: {answer.reason}")
            return
        # Without a block, the vote is still pending, or another peer's vote with the same voter id has won.
        outcome = self.peer.outcome(answer) if answer == 1 and not self.peer.wait(answer) else answer
        if outcome == -1:
            print("Invalid/duplicate Vote!")
            return
        print(f"Vote of {vote['voter']} added" if outcome == 1 else "Still waiting for a block")
        self.added[vote["voter"]] = answer
        self.report_lost()  # `watch` has missed a loss that came before the line above


def address(text: str) -> tuple[str, int]:
    """Return the host and port of HOST:PORT."""
    host, _, port = text.rpartition(":")
    if not port.isdecimal() or int(port) > 65_535:
        sys.exit(f"error: {text!r} is no address; accepted: HOST:PORT, with a port up to 65535")
    return host, int(port)


def main() -> None:
    """Read the arguments, connect and vote."""
    parser = argparse.ArgumentParser(description="Vote in an election shared by all instances of this program.")
    parser.add_argument("name", nargs="?", default="me", help="your name among the peers")
    parser.add_argument("peer", nargs="?", default="", metavar="HOST:PORT", help="a peer to join")
    parser.add_argument("--listen", metavar="HOST:PORT", help="default: loopback, or as widely as the tracker")
    parser.add_argument("--tracker", default="", metavar="HOST:PORT", help="a tracker that knows the peers")
    parser.add_argument("--be-tracker", action="store_true", help="run as that tracker until Enter is pressed")
    parser.add_argument("--folder", help="keep this peer's key and chain here (default: in memory)")
    options = parser.parse_args()
    if options.be_tracker:
        # The address in --tracker is the one that the peers dial, so it says whether they are on other machines.
        host, port = address(options.listen or options.tracker or "127.0.0.1:7044")
        is_public = not options.listen and host not in ("", "localhost", "127.0.0.1")
        with Tracker("0.0.0.0" if is_public else host or "127.0.0.1", port, valid=is_valid_vote) as tracker:
            input(f"tracker listens at {tracker.address[0]}:{tracker.address[1]}; press Enter to stop it\n")
        return
    host, port = address(options.listen) if options.listen else (None, 0)
    with Peer(
        options.name, valid=is_valid_vote, host=host, port=port, tracker=options.tracker, folder=options.folder
    ) as peer:
        tracker_name = peer.connect() if options.tracker else ""
        print(f"{options.name} listens at {peer.address[0]}:{peer.address[1]}", flush=True)
        if options.tracker:
            print(f"joined {tracker_name}", flush=True)
        if options.peer:
            print(f"linked with {peer.connect(*address(options.peer))}", flush=True)
        VotingMachine(peer).start_voting()


if __name__ == "__main__":
    try:
        main()
    except EOFError, KeyboardInterrupt:
        print()
    except (RacletteError, OSError) as error:
        sys.exit(f"error: {error}")

"""Independent reference model of `poll`. Source: ledgers.md, the rules in `poll.poll` and `poll.limits`."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from raclette.lab.hunt.ledgers.envelope import ACCESS_LIST, DYNAMIC_FEE, LEGACY, Order
from raclette.lab.hunt.ledgers.model import (
    ACCOUNTS,
    Answer,
    Done,
    Reading,
    Sent,
    Setting,
    Standing,
    address,
    near,
    some,
    text_of,
)
from raclette.lab.hunt.ledgers.registers import GAS_ENTRY, ROLL, draw_data, draw_entries, is_name, node_entered
from raclette.ledgers.bank.lab.model import (
    SUPPLY_MAX,
    TRANSFER,
    Accounts,
    gas_of_bytes,
    to_the_border,
)
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import checksum_address
from raclette.primitives.randomness import Random

POLL = bytes(16) + b"poll"
GAS_ELECTION, GAS_VOTER, GAS_BALLOT = 60_000, 20_000, 5_000
QUESTION_MAX, CHOICE_MAX, CHOICES_MAX, VOTERS_MAX = 256, 64, 32, 500
NEVER = 2**63 - 1
IDLE_MAX = 3_600
# The last second of the year 9999.
TIME_MAX = 253_402_300_799
OPEN, ENROL, VOTE, COMMIT, REVEAL, OPEN_TIMED = range(1, 7)
OPENINGS = (OPEN, OPEN_TIMED)
_FIELDS = {OPEN: 8, OPEN_TIMED: 8, ENROL: 3, VOTE: 3, COMMIT: 3, REVEAL: 4}
SALT = "0x" + "5a" * 32
# Obstacle of a sender that is not authorised at any height.
_STRANGER = "stranger"
NAMES = ("a", "b", "c", "z" * 32)
# Texts at the byte limits, with control characters, and with an invisible joiner.
_JOINER = "\u200d"
_TEXTS = ("é" * 128, "é" * 128 + "a", "", "a\nb", "\u202eb", f"a{_JOINER}b")
# A recent character, which only some Python versions call printable.
_YOUNG = "\U0001fae9"


@dataclass
class Vote:
    """State of an election. `ballots` holds each voter's standing and choice or commitment."""

    name: str
    question: str
    choices: tuple[str, ...]
    opens: int
    closes: int
    reveals: int
    organiser: bytes
    is_timed: bool = False
    ballots: dict[bytes, tuple[str, Any]] = field(default_factory=dict)

    def phase(self, height: int, time: int) -> str:
        """Return the phase of a block at `height` when the chain's time is `time`."""
        now = time if self.is_timed else height
        if now < self.opens:
            return "pending"
        if now < self.closes:
            return "voting"
        return "revealing" if now < self.reveals else "closed"

    def is_sound(self, *, every_script: bool) -> bool:
        """Return whether the election is valid."""
        texts = [(self.question, QUESTION_MAX), *((choice, CHOICE_MAX) for choice in self.choices)]
        return (
            is_name(self.name.encode())
            and all(_is_line(text, most, every_script) for text, most in texts)
            and 2 <= len(self.choices) <= CHOICES_MAX
            and len(set(self.choices)) == len(self.choices)
            and 0 <= self.opens < self.closes <= NEVER
            and (not self.reveals or self.closes < self.reveals <= NEVER)
            and (not self.is_timed or max(self.closes, self.reveals) <= TIME_MAX)
        )

    @property
    def counts(self) -> dict[str, int]:
        """Votes that count."""
        cast = [what for standing, what in self.ballots.values() if standing in ("cast", "revealed")]
        return {choice: cast.count(place) for place, choice in enumerate(self.choices)}


def _is_line(text: str, most: int, every_script: bool) -> bool:
    """Return whether `text` is one line of at most `most` bytes."""
    steers = any(ord(sign) < 32 or 0x2028 <= ord(sign) <= 0x202E for sign in text)
    return 1 <= len(text.encode()) <= most and not steers and (every_script or _JOINER not in text)


def hidden(chain: int, name: str, voter: bytes, choice: int) -> str:
    """Return a voter's commitment, with the model's fixed salt."""
    said = b"raclette/poll" + chain.to_bytes(8) + keccak256(name.encode()) + voter + choice.to_bytes(4)
    return "0x" + keccak256(said + bytes.fromhex(SALT[2:])).hex()


class PollModel(Accounts):
    """Reference model of `poll`."""

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        rules = setting.parameters
        self.keeps_failed = bool(rules.get("keepFailed"))
        self.every_script = bool(rules.get("everyScript"))
        self.has_times = rules.get("rules", 1) >= 3
        self.time = 0
        funded = [address(place) for place in range(ACCOUNTS) if text_of(place) in setting.alloc]
        named = {text_of(place): address(place) for place in range(ACCOUNTS)}
        self.organisers = [named[text] for text in rules["organisers"]] if "organisers" in rules else funded
        self.elections: dict[str, Vote] = {}
        names = [given["id"] for given in rules.get("elections", ())]
        for given in rules.get("elections", ()):
            times = given.get("opens", 0), given.get("closes", NEVER), given.get("reveals", 0)
            organiser = named[given["organiser"]] if "organiser" in given else b""
            election = Vote(given["id"], given["question"], tuple(given["choices"]), *times, organiser)
            voters = funded if given["voters"] == "alloc" else [named[text] for text in given["voters"]]
            election.ballots = dict.fromkeys(voters, ("enrolled", None))
            self.elections[election.name] = election
            self.refuses |= not election.is_sound(every_script=self.every_script)
        self.refuses |= len(set(names)) < len(names) or setting.base_fee > 0
        self.refuses |= rules.get("idleSeconds", 0) > IDLE_MAX

    def read(self, order: Order, raw: bytes) -> Reading | None:
        if not order.is_readable(raw, self.setting.chain, (LEGACY, ACCESS_LIST, DYNAMIC_FEE)) or order.value:
            return None
        to, gas = bytes.fromhex(order.to), gas_of_bytes(order)
        if to == ROLL:
            try:
                node_entered(order.payload, order.sender, self.setting.chain)
            except ValueError:
                return None
            gas += GAS_ENTRY
        elif to == POLL and self._is_action(order.action):
            kind = order.action[0]
            gas += GAS_ELECTION * (kind in OPENINGS)
            gas += GAS_VOTER * len(order.action[-1]) if kind in (*OPENINGS, ENROL) else GAS_BALLOT
        else:
            return None
        return Reading(order.sender, order.nonce, 0, gas) if gas <= order.gas <= self.gas_limit else None

    def _is_action(self, action: tuple[Any, ...]) -> bool:
        if not action or len(action) != _FIELDS.get(action[0]):
            return False
        kind, name, *rest = action
        if kind in (*OPENINGS, ENROL):
            voters = rest[-1]
            if len(voters) > VOTERS_MAX or len(set(voters)) < len(voters):
                return False
        if kind in OPENINGS:
            question, choices, opens, closes, reveals, _ = rest
            election = Vote(name, question, choices, opens, closes, reveals, b"", kind == OPEN_TIMED)
            return (kind == OPEN or self.has_times) and election.is_sound(every_script=self.every_script)
        if kind == COMMIT:
            return len(rest[0]) == 66
        return kind == ENROL or (rest[0] < 2**32 and (kind == VOTE or len(rest[1]) == 66))

    def _obstacle(self, order: Order) -> str | None:
        """Return why the order fails in the current block, or None."""
        sender, height = order.sender, self.block.number
        if bytes.fromhex(order.to) == ROLL:
            return None if self.balances.get(sender) else _STRANGER
        kind, name, *rest = order.action
        election = self.elections.get(name)
        if kind in OPENINGS:
            if sender not in self.organisers:
                return _STRANGER
            return "late" if election is not None or (kind == OPEN and rest[3] <= height) else None
        if election is None:
            return _STRANGER + " here"
        if kind == ENROL:
            if sender != election.organiser:
                return _STRANGER
            known = any(bytes.fromhex(voter[2:]) in election.ballots for voter in rest[0])
            return "late" if known or self._is_late(election) else None
        if sender not in election.ballots:
            return _STRANGER + " here"
        return None if self._counts(order, election) else "late"

    def _is_late(self, election: Vote) -> bool:
        return election.phase(self.block.number, self.time) in ("revealing", "closed")

    def _counts(self, order: Order, election: Vote) -> bool:
        kind, name, *rest = order.action
        standing, held = election.ballots[order.sender]
        phase = election.phase(self.block.number, self.time)
        if kind == REVEAL:
            fits = standing == "committed" and rest[0] < len(election.choices) and rest[1] == SALT
            return fits and held == hidden(self.setting.chain, name, order.sender, rest[0]) and phase == "revealing"
        right = kind == (COMMIT if election.reveals else VOTE)
        return (
            right
            and standing == "enrolled"
            and phase == "voting"
            and (kind == COMMIT or rest[0] < len(election.choices))
        )

    def admit(self, sent: Sent) -> Standing | None:
        order, following = sent.order, self.nonces[sent.order.sender]
        if order.nonce < following:
            return None
        obstacle, organises = self._obstacle(order), order.sender in self.organisers
        # An organiser may submit a vote before its own election is opened by an earlier nonce.
        if obstacle is None or (organises and order.nonce > following and obstacle == _STRANGER + " here"):
            return Standing(following, 0, 0)
        told = self.keeps_failed and (organises or not obstacle.startswith(_STRANGER))
        return Standing(following, 0, 0, futile=True) if told else None

    def take(self, sent: Sent) -> Done | str:
        """Try to include a candidate. Admission, which comes before, knows only the parent's time."""
        self.time = max(self.time, self.block.timestamp)
        return super().take(sent)

    def finish(self) -> None:
        self.time = max(self.time, self.block.timestamp)
        super().finish()

    def perform(self, sent: Sent) -> Done | None:
        order, obstacle = sent.order, self._obstacle(sent.order)
        if order.nonce != self.nonces[order.sender] or (obstacle is not None and not self.keeps_failed):
            return None
        self.nonces[order.sender] += 1
        if obstacle is not None:
            return Done(False, sent.reading.gas)
        if bytes.fromhex(order.to) == ROLL:
            entered = node_entered(order.payload, order.sender, self.setting.chain)
            return Done(self.registers.enroll(order.sender, entered), sent.reading.gas)
        kind, name, *rest = order.action
        if kind == OPEN:
            question, choices, opens, closes, reveals, _ = rest
            self.elections[name] = Vote(name, question, choices, opens, closes, reveals, order.sender)
        if kind == OPEN_TIMED:
            question, choices, opens, closes, reveals, _ = rest
            start = max(opens, self.time)
            closes, reveals = (min(start + end - opens, NEVER) if end else 0 for end in (closes, reveals))
            self.elections[name] = Vote(name, question, choices, 0, closes, reveals, order.sender, is_timed=True)
        if kind in (*OPENINGS, ENROL):
            voters = {bytes.fromhex(voter[2:]): ("enrolled", None) for voter in rest[-1]}
            self.elections[name].ballots |= voters
        else:
            standing = {VOTE: "cast", COMMIT: "committed", REVEAL: "revealed"}[kind]
            self.elections[name].ballots[order.sender] = standing, rest[0]
        return Done(True, sent.reading.gas)

    def answers(self) -> Iterator[Answer]:
        yield from super().answers()
        yield Answer("elections", (), list(self.elections))
        yield Answer("tally", ("nobody-opened-this",), None)
        for election in self.elections.values():
            yield from self._answers_of(election)

    def _answers_of(self, election: Vote) -> Iterator[Answer]:
        height, name = self.block.number, election.name
        head: dict[str, Any] = {"id": name, "question": election.question, "choices": list(election.choices)}
        head |= {"secret": election.reveals > 0, "height": height, "phase": election.phase(height + 1, self.time)}
        times = {
            "opens": election.opens,
            "closes": None if election.closes == NEVER else election.closes,
            "reveals": election.reveals or None,
            "organiser": checksum_address(election.organiser) if election.organiser else None,
            "idle_seconds": self.setting.parameters.get("idleSeconds") or None,
        }
        if election.is_timed:
            times |= {"time": self.time, "closes_at": times["closes"], "reveals_at": times["reveals"]}
            for key, end in (("closes", election.closes), ("reveals", election.reveals)):
                times[key] = times[key] and height + 1 + max(end, self.time) - self.time
        yield Answer("election", (name,), head | times)
        counts, is_final = election.counts, head["phase"] == "closed"
        cast = sum(standing != "enrolled" for standing, _ in election.ballots.values())
        best = max(counts.values())
        tally = {"counts": counts, "enrolled": len(election.ballots), "cast": cast}
        tally |= {"unrevealed": cast - sum(counts.values()), "final": is_final}
        winners = [choice for choice, count in counts.items() if count == best and best and is_final]
        yield Answer("tally", (name,), head | tally | {"winners": winners})
        for place in range(ACCOUNTS):
            standing, held = election.ballots.get(address(place), ("", 0))
            told = {"standing": standing, "choice": None, "commitment": None}
            if standing in ("cast", "revealed"):
                told["choice"] = election.choices[held]
            elif standing == "committed":
                told["commitment"] = held
            yield Answer("ballot", (name, address(place)), told if standing else None)

    def records(self) -> Mapping[bytes, bytes | None]:
        """Return the expected state records, including the height."""
        return {**super().records(), b"\x0cheight": self.block.number.to_bytes(8)}

    @classmethod
    def draw_setting(cls, random: Random) -> Setting:
        alloc: dict[str, Any] = {}
        for place in range(random.between(0, ACCOUNTS)):
            alloc[text_of(place)] = {"balance": str(near(random, 0, 1, 10**18, SUPPLY_MAX if place == 0 else 3))}
        draw_entries(random, alloc)
        accounts = [text_of(place) for place in range(ACCOUNTS)]
        rules: dict[str, Any] = {"elections": [_draw_genesis(random, name, accounts) for name in some(random, "ab")]}
        for rule in some(random, ("keepFailed", "everyScript")):
            rules[rule] = random.chance(7, 8)
        if random.chance(1, 3):
            rules["organisers"] = random.choice(([], some(random, accounts)))
        if random.chance(1, 3):
            rules["idleSeconds"] = near(random, 1, 1, 1, IDLE_MAX)
        ballot = TRANSFER + GAS_BALLOT + 80  # and some bytes
        gas_limit = near(random, ballot, 2 * ballot, 100_000) if random.chance(1, 3) else 30_000_000
        return Setting(random.choice((1, 2, 21057)), int(random.chance(1, 40)), gas_limit, rules, alloc)

    def draw_order(self, random: Random) -> Order:
        if self.sent and random.chance(1, 10):
            return random.choice(self.sent)
        signer, action = self._draw_deed(random)
        envelope, nonce = random.choice((DYNAMIC_FEE, DYNAMIC_FEE, LEGACY, ACCESS_LIST)), self.nonces[address(signer)]
        order = Order(signer, envelope, self.setting.chain, nonce, to=POLL.hex(), action=action)
        if random.chance(1, 12):
            data = draw_data(random, signer, self.setting.chain, ROLL)
            order = replace(order, to=ROLL.hex(), action=(), data=data.hex())
            gas = GAS_ENTRY
        else:
            gas = GAS_ELECTION * (action[0] in OPENINGS)
            gas += GAS_VOTER * len(action[-1]) if action[0] in (*OPENINGS, ENROL) else GAS_BALLOT
        order = replace(order, gas=gas_of_bytes(order) + gas)
        self.sent.append(order)
        changed = to_the_border(random, order, self)
        return replace(changed, value=0) if random.chance(14, 15) else changed

    def _draw_deed(self, random: Random) -> tuple[int, tuple[Any, ...]]:
        """Draw a signer and an action, usually one that suits an election's phase at or near this height."""
        accounts = range(ACCOUNTS)
        if self.sent and self.sent[-1].action and random.chance(1, 4):
            return self.sent[-1].signer, self.sent[-1].action  # the same again, with the next nonce
        if not self.elections or random.chance(1, 5):
            able = [place for place in accounts if address(place) in self.organisers]
            return _one_of(random, able), self._draw_opening(random)
        election = random.choice(list(self.elections.values()))
        if random.chance(1, 7):
            able = [place for place in accounts if address(place) == election.organiser]
            known = election.ballots if random.chance(3, 4) else ()
            return _one_of(random, able), (ENROL, election.name, _draw_voters(random, known))
        is_late = self._is_late(election)
        wanted = "committed" if election.reveals and is_late else "enrolled"
        able = [place for place in accounts if election.ballots.get(address(place), ("", 0))[0] == wanted]
        signer = _one_of(random, able)
        kind = random.choice((VOTE, COMMIT, REVEAL))
        if random.chance(9, 10):
            kind = VOTE if not election.reveals else REVEAL if is_late else COMMIT
        return signer, self._draw_ballot(random, election, kind, signer)

    def _draw_ballot(self, random: Random, election: Vote, kind: int, signer: int) -> tuple[Any, ...]:
        choice = random.below(len(election.choices) + random.chance(1, 6))
        name = election.name if random.chance(15, 16) else random.choice(NAMES)
        if kind == VOTE:
            return VOTE, name, choice
        if kind == COMMIT:
            return COMMIT, name, hidden(self.setting.chain, name, address(signer), choice)
        _, held = election.ballots.get(address(signer), ("", None))
        for place in range(len(election.choices)):
            if held == hidden(self.setting.chain, name, address(signer), place) and random.chance(5, 6):
                choice = place
        return REVEAL, name, choice, SALT if random.chance(9, 10) else "0x" + "5b" * 32

    def _draw_opening(self, random: Random) -> tuple[Any, ...]:
        name, question = random.choice(NAMES), "Who?"
        choices: tuple[str, ...] = ("x", "y")
        if random.chance(1, 6):
            question = random.choice((*_TEXTS, _YOUNG if self.every_script else "é"))
        if random.chance(1, 4):
            choices = random.choice(
                (
                    ("x",),
                    ("x", "x"),
                    ("é" * 32, "x"),
                    ("é" * 32 + "x", "x"),
                    tuple(str(place).translate({48 + digit: 97 + digit for digit in range(10)}) for place in range(32)),
                    tuple("x" * place for place in range(1, 34)),
                )
            )
        if random.chance(1, 10):
            name = random.choice(("", "-a", "A", "z" * 33))
        is_timed = self.has_times and random.chance(2, 3)
        opens = max(0, (self.time if is_timed else self.block.number) + random.choice((-1, 0, 0, 0, 1)))
        closes = opens + random.choice((0, 1, 1, 1, 2, 2, 3)) if random.chance(3, 4) else near(random, NEVER)
        reveals = random.choice((0, 0, 0, closes, closes + 1, closes + 2))
        return OPEN_TIMED if is_timed else OPEN, name, question, choices, opens, closes, reveals, _draw_voters(random)


def _one_of(random: Random, able: Sequence[int]) -> int:
    """Draw an account, usually from `able`."""
    return random.choice(able) if able and random.chance(7, 8) else random.below(ACCOUNTS)


def _draw_voters(random: Random, known: Collection[bytes] = ()) -> tuple[str, ...]:
    voters = ["0x" + address(place).hex() for place in some(random, range(ACCOUNTS)) if address(place) not in known]
    if random.chance(1, 20):
        voters = ["0x" + place.to_bytes(20).hex() for place in range(near(random, VOTERS_MAX))]
    return tuple([*voters, voters[0]] if voters and random.chance(1, 12) else voters)


def _draw_genesis(random: Random, name: str, accounts: list[str]) -> dict[str, Any]:
    """Draw a genesis election."""
    given: dict[str, Any] = {"id": name, "question": "Who?", "choices": ["x", "y", "z"][: random.between(2, 3)]}
    given["voters"] = "alloc" if random.chance(1, 3) else some(random, accounts)
    if random.chance(1, 2):
        given["opens"] = random.below(3)
    if random.chance(2, 3):
        given["closes"] = given.get("opens", 0) + random.between(1, 3)
        if random.chance(2, 3):
            given["reveals"] = given["closes"] + random.between(1, 3)
    if random.chance(1, 3):
        given["organiser"] = random.choice(accounts)
    if random.chance(1, 40):
        given["question"] = random.choice(_TEXTS)
    return given


MODEL = PollModel

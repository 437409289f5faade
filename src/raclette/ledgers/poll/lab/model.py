"""Independent reference model of the election ledger `poll`, with a generator of random input for it.

An organiser opens an election and enrols voters. In a public election each voter votes once; in a secret one it
commits to a hash of its choice, and reveals the choice after voting has closed. Transactions cost gas, but no money.

Randomised tests give the ledger and this model the same *setting* (genesis) and *orders* (unencoded transactions).
`read` predicts decoding, `admit` the mempool's check and `perform` execution; each returns None for a refusal. A `Sent`
is an order that `read` has accepted. `answers` predicts queries.

The `draw_*` methods make mostly valid input, and sometimes narrowly invalid input; their odds only tune that mix.
`near` draws one of its arguments, sometimes off by one, and `some` a subset. Test accounts are numbered: `address` and
`text_of` give their addresses as bytes and as text. An order's `signer` is such a number, and its `sender` the address.

An order to the address ROLL changes the validator registry. One to POLL has an `action`, with bytes as 0x-hex text:

- (OPEN or OPEN_TIMED, election's name, question, choices, opens, closes, reveals, voters)
- (ENROL, name, voters)
- (VOTE, name, choice's index)
- (COMMIT, name, commitment)
- (REVEAL, name, choice's index, salt)

Source: docs/concepts/ledgers.md, and the rules in `poll.poll` and `poll.limits`.
"""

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
    draw_edge_case,
    intrinsic_gas_of,
)
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import checksum_address
from raclette.primitives.randomness import Random

POLL = bytes(16) + b"poll"
GAS_ELECTION, GAS_VOTER, GAS_BALLOT = 60_000, 20_000, 5_000
QUESTION_MAX, CHOICE_MAX, CHOICES_MAX, VOTERS_MAX = 256, 64, 32, 500
NEVER = 2**63 - 1  # as a deadline: the phase has no end
IDLE_MAX = 3_600  # the largest valid `idleSeconds`, a genesis parameter that the model only validates and reports
# The last second of the year 9999.
TIME_MAX = 253_402_300_799
OPEN, ENROL, VOTE, COMMIT, REVEAL, OPEN_TIMED = range(1, 7)
OPENINGS = (OPEN, OPEN_TIMED)
# The length of each kind's action tuple.
_ACTION_LENGTHS = {OPEN: 8, OPEN_TIMED: 8, ENROL: 3, VOTE: 3, COMMIT: 3, REVEAL: 4}
SALT = "0x" + "5a" * 32
# Why an order fails: its sender lacks the right to such an order; the election is unknown or the sender is not enrolled
# in it; or any other reason.
_UNAUTHORISED, _NOT_A_VOTER, _OTHER_FAILURE = "unauthorised", "not a voter", "other"
NAMES = ("a", "b", "c", "z" * 32)  # valid names of elections; there are few, so that draws collide
_JOINER = "\u200d"  # the zero-width joiner
# Questions at and above QUESTION_MAX bytes, empty, with control characters, and with a joiner.
_TEXTS = ("é" * 128, "é" * 128 + "a", "", "a\nb", "\u202eb", f"a{_JOINER}b")
# A recent character, which only some Python versions call printable.
_RECENT_CHARACTER = "\U0001fae9"


@dataclass
class ElectionState:
    """The state of a whole election.

    Voting lasts from `opens` to `closes`, and revealing until `reveals`, which is 0 if votes are public. These are
    heights, or seconds if it `is_timed`. `ballots` maps each voter to (status, value): ("enrolled", None),
    ("committed", commitment), or ("cast" or "revealed", choice's index).
    """

    name: str
    question: str
    choices: tuple[str, ...]
    opens: int
    closes: int
    reveals: int
    organiser: bytes  # who may enrol voters; empty for an election of genesis that names nobody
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

    def is_valid(self, *, every_script: bool) -> bool:
        """Return whether the election is valid."""
        texts = [(self.question, QUESTION_MAX), *((choice, CHOICE_MAX) for choice in self.choices)]
        return (
            is_name(self.name.encode())
            and all(_is_line(text, bytes_max, every_script) for text, bytes_max in texts)
            and 2 <= len(self.choices) <= CHOICES_MAX
            and len(set(self.choices)) == len(self.choices)
            and 0 <= self.opens < self.closes <= NEVER
            and (not self.reveals or self.closes < self.reveals <= NEVER)
            and (not self.is_timed or max(self.closes, self.reveals) <= TIME_MAX)
        )

    @property
    def counts(self) -> dict[str, int]:
        """The votes for each choice, without unrevealed commitments."""
        cast = [value for status, value in self.ballots.values() if status in ("cast", "revealed")]
        return {choice: cast.count(index) for index, choice in enumerate(self.choices)}


def _is_line(text: str, bytes_max: int, every_script: bool) -> bool:
    """Return whether `text` is one non-empty line of at most `bytes_max` bytes. A joiner needs `every_script`."""
    # The second range has Unicode's line and paragraph separators, and controls of the text's direction.
    has_controls = any(ord(char) < 32 or 0x2028 <= ord(char) <= 0x202E for char in text)
    return 1 <= len(text.encode()) <= bytes_max and not has_controls and (every_script or _JOINER not in text)


def _action_gas(action: tuple[Any, ...]) -> int:
    """Return the gas that an action costs on top of its transaction's intrinsic gas."""
    kind = action[0]
    if kind not in (*OPENINGS, ENROL):
        return GAS_BALLOT
    voters = action[-1]
    return GAS_VOTER * len(voters) + (GAS_ELECTION if kind in OPENINGS else 0)


def commitment_of(chain: int, name: str, voter: bytes, choice: int) -> str:
    """Return a voter's commitment, with the model's fixed salt."""
    preimage = b"raclette/poll" + chain.to_bytes(8) + keccak256(name.encode()) + voter + choice.to_bytes(4)
    return "0x" + keccak256(preimage + bytes.fromhex(SALT[2:])).hex()


class PollModel(Accounts):
    """Reference model of `poll`.

    It inherits `balances` and `nonces` by address, the current `block`, the validator `registers`, and `self.sent`: the
    orders drawn so far, kept for drawing repeats. For each block, a test calls `begin`, `take` (which checks the gas
    and calls `perform`) for each order, and `finish`.
    """

    def __init__(self, setting: Setting) -> None:
        super().__init__(setting)
        rules = setting.parameters
        self.keeps_failed = bool(rules.get("keepFailed"))  # blocks include failed actions, which use their nonces
        self.every_script = bool(rules.get("everyScript"))  # texts may have the joiners that some scripts need
        # Version 3 of the rules allows timed elections. `draw_setting` never sets a version; a caller must add it.
        self.has_times = rules.get("rules", 1) >= 3
        self.time = 0  # the chain's time: the greatest block timestamp so far
        funded = [address(index) for index in range(ACCOUNTS) if text_of(index) in setting.alloc]
        addresses = {text_of(index): address(index) for index in range(ACCOUNTS)}
        self.organisers = [addresses[text] for text in rules["organisers"]] if "organisers" in rules else funded
        self.elections: dict[str, ElectionState] = {}
        names = [entry["id"] for entry in rules.get("elections", ())]
        for entry in rules.get("elections", ()):
            times = entry.get("opens", 0), entry.get("closes", NEVER), entry.get("reveals", 0)
            organiser = addresses[entry["organiser"]] if "organiser" in entry else b""
            election = ElectionState(entry["id"], entry["question"], tuple(entry["choices"]), *times, organiser)
            voters = funded if entry["voters"] == "alloc" else [addresses[text] for text in entry["voters"]]
            election.ballots = dict.fromkeys(voters, ("enrolled", None))
            self.elections[election.name] = election
            # `refuses` means that the ledger must reject this genesis.
            self.refuses |= not election.is_valid(every_script=self.every_script)
        self.refuses |= len(set(names)) < len(names) or setting.base_fee > 0
        self.refuses |= rules.get("idleSeconds", 0) > IDLE_MAX

    def read(self, order: Order, raw: bytes) -> Reading | None:
        if not order.is_readable(raw, self.setting.chain, (LEGACY, ACCESS_LIST, DYNAMIC_FEE)) or order.value:
            return None
        to, gas = bytes.fromhex(order.to), intrinsic_gas_of(order)
        if to == ROLL:
            try:
                node_entered(order.payload, order.sender, self.setting.chain)  # only validates the data
            except ValueError:
                return None
            gas += GAS_ENTRY
        elif to == POLL and self._is_action(order.action):
            gas += _action_gas(order.action)
        else:
            return None
        return Reading(order.sender, order.nonce, fee=0, gas=gas) if gas <= order.gas <= self.gas_limit else None

    def _is_action(self, action: tuple[Any, ...]) -> bool:
        """Return whether an action is well-formed, whatever the state."""
        if not action or len(action) != _ACTION_LENGTHS.get(action[0]):
            return False
        kind, name, *rest = action
        if kind in (*OPENINGS, ENROL):
            voters = rest[-1]
            if len(voters) > VOTERS_MAX or len(set(voters)) < len(voters):
                return False
        if kind in OPENINGS:
            question, choices, opens, closes, reveals, _ = rest
            election = ElectionState(
                name, question, choices, opens, closes, reveals, organiser=b"", is_timed=kind == OPEN_TIMED
            )
            return (kind == OPEN or self.has_times) and election.is_valid(every_script=self.every_script)
        # A commitment or salt has 32 bytes, which are 66 characters as 0x-hex.
        if kind == COMMIT:
            (commitment,) = rest
            return len(commitment) == 66
        if kind == REVEAL:
            choice, salt = rest
            return bool(choice < 2**32 and len(salt) == 66)
        return kind == ENROL or bool(rest[0] < 2**32)  # a vote's choice, like a reveal's, must fit four bytes

    def _obstacle(self, order: Order) -> str | None:
        """Return why the order fails in the current block, or None."""
        sender, height = order.sender, self.block.number
        if bytes.fromhex(order.to) == ROLL:
            return None if self.balances.get(sender) else _UNAUTHORISED  # only an account with money may register
        kind, name, *rest = order.action
        election = self.elections.get(name)
        if kind in OPENINGS:
            if sender not in self.organisers:
                return _UNAUTHORISED
            _question, _choices, _opens, closes, _reveals, _voters = rest
            is_already_over = kind == OPEN and closes <= height  # a timed election's deadlines move instead
            return _OTHER_FAILURE if election is not None or is_already_over else None
        if election is None:
            return _NOT_A_VOTER
        if kind == ENROL:
            if sender != election.organiser:
                return _UNAUTHORISED
            (voters,) = rest
            is_any_enrolled = any(bytes.fromhex(voter[2:]) in election.ballots for voter in voters)
            return _OTHER_FAILURE if is_any_enrolled or self._has_voting_ended(election) else None
        if sender not in election.ballots:
            return _NOT_A_VOTER
        return None if self._is_valid_ballot(order, election) else _OTHER_FAILURE

    def _has_voting_ended(self, election: ElectionState) -> bool:
        return election.phase(self.block.number, self.time) in ("revealing", "closed")

    def _is_valid_ballot(self, order: Order, election: ElectionState) -> bool:
        """Return whether an enrolled voter's vote, commitment or reveal is valid now."""
        kind, name, *rest = order.action
        status, commitment = election.ballots[order.sender]
        phase = election.phase(self.block.number, self.time)
        if kind == REVEAL:
            choice, salt = rest
            fits = status == "committed" and choice < len(election.choices) and salt == SALT
            return (
                fits
                and commitment == commitment_of(self.setting.chain, name, order.sender, choice)
                and phase == "revealing"
            )
        is_right_kind = kind == (COMMIT if election.reveals else VOTE)
        return (
            is_right_kind
            and status == "enrolled"
            and phase == "voting"
            and (kind == COMMIT or rest[0] < len(election.choices))  # a vote's choice must exist
        )

    def admit(self, sent: Sent) -> Standing | None:
        """Predict the mempool's check. A `Standing` admits the order; without fees, its `funds` and `cost` are 0."""
        order, next_nonce = sent.order, self.nonces[sent.order.sender]
        if order.nonce < next_nonce:
            return None
        obstacle, organises = self._obstacle(order), order.sender in self.organisers
        # An organiser may submit a vote before its own election is opened by an earlier nonce.
        if obstacle is None or (organises and order.nonce > next_nonce and obstacle == _NOT_A_VOTER):
            return Standing(next_nonce, funds=0, cost=0)
        # If blocks include failed actions, an organiser's or voter's failing action is admitted and marked `futile`.
        is_admitted = self.keeps_failed and (organises or obstacle == _OTHER_FAILURE)
        return Standing(next_nonce, funds=0, cost=0, futile=True) if is_admitted else None

    def take(self, sent: Sent) -> Done | str:
        """Try to include an order in the block. Time advances only now, since `admit` must see the parent's time."""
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
            return Done(succeeded=False, gas=sent.reading.gas)
        if bytes.fromhex(order.to) == ROLL:
            node_id = node_entered(order.payload, order.sender, self.setting.chain)
            return Done(self.registers.enroll(order.sender, node_id), sent.reading.gas)
        kind, name, *rest = order.action
        if kind == OPEN:
            question, choices, opens, closes, reveals, _ = rest
            self.elections[name] = ElectionState(name, question, choices, opens, closes, reveals, order.sender)
        if kind == OPEN_TIMED:
            question, choices, opens, closes, reveals, _ = rest
            # Voting begins at once. If the chain's time is already past `opens`, both deadlines move by that delay.
            delay = max(0, self.time - opens)
            closes, reveals = (min(end + delay, NEVER) if end else 0 for end in (closes, reveals))
            self.elections[name] = ElectionState(
                name, question, choices, opens=0, closes=closes, reveals=reveals, organiser=order.sender, is_timed=True
            )
        if kind in (*OPENINGS, ENROL):
            voters = {bytes.fromhex(voter[2:]): ("enrolled", None) for voter in rest[-1]}
            self.elections[name].ballots |= voters
        else:
            status = {VOTE: "cast", COMMIT: "committed", REVEAL: "revealed"}[kind]
            self.elections[name].ballots[order.sender] = status, rest[0]  # the choice or the commitment
        return Done(succeeded=True, gas=sent.reading.gas)

    def answers(self) -> Iterator[Answer]:
        yield from super().answers()
        yield Answer("elections", (), list(self.elections))  # (query, arguments, expected result)
        yield Answer("tally", ("nobody-opened-this",), None)
        for election in self.elections.values():
            yield from self._answers_of(election)

    def _answers_of(self, election: ElectionState) -> Iterator[Answer]:
        """Yield the expected answers about one election. Queries report the phase of the next block."""
        height, name = self.block.number, election.name
        common: dict[str, Any] = {"id": name, "question": election.question, "choices": list(election.choices)}
        common |= {"secret": election.reveals > 0, "height": height, "phase": election.phase(height + 1, self.time)}
        times = {
            "opens": election.opens,
            "closes": None if election.closes == NEVER else election.closes,
            "reveals": election.reveals or None,
            "organiser": checksum_address(election.organiser) if election.organiser else None,
            "idle_seconds": self.setting.parameters.get("idleSeconds") or None,
        }
        if election.is_timed:
            times |= {"time": self.time, "closes_at": times["closes"], "reveals_at": times["reveals"]}
            # For a timed election, these two keys hold heights that are estimated at one block per second.
            for key, end in (("closes", election.closes), ("reveals", election.reveals)):
                if times[key]:
                    times[key] = height + 1 + max(0, end - self.time)
        yield Answer("election", (name,), common | times)
        counts, is_final = election.counts, common["phase"] == "closed"
        cast = sum(status != "enrolled" for status, _ in election.ballots.values())
        best = max(counts.values())
        tally = {"counts": counts, "enrolled": len(election.ballots), "cast": cast}
        tally |= {"unrevealed": cast - sum(counts.values()), "final": is_final}
        winners = [choice for choice, count in counts.items() if count == best and best and is_final]
        yield Answer("tally", (name,), common | tally | {"winners": winners})
        for index in range(ACCOUNTS):
            status, value = election.ballots.get(address(index), ("", 0))
            ballot = {"standing": status, "choice": None, "commitment": None}
            if status in ("cast", "revealed"):
                ballot["choice"] = election.choices[value]
            elif status == "committed":
                ballot["commitment"] = value
            yield Answer("ballot", (name, address(index)), ballot if status else None)

    def records(self) -> Mapping[bytes, bytes | None]:
        """Return the expected state records, including the height under the ledger's `HEIGHT_KEY`."""
        return {**super().records(), b"\x0cheight": self.block.number.to_bytes(8)}

    @classmethod
    def draw_setting(cls, random: Random) -> Setting:
        alloc: dict[str, Any] = {}
        for index in range(random.between(0, ACCOUNTS)):
            alloc[text_of(index)] = {"balance": str(near(random, 0, 1, 10**18, SUPPLY_MAX if index == 0 else 3))}
        draw_entries(random, alloc)  # registers names or nodes for some accounts
        accounts = [text_of(index) for index in range(ACCOUNTS)]
        rules: dict[str, Any] = {
            "elections": [_draw_genesis_election(random, name, accounts) for name in some(random, "ab")]
        }
        for rule in some(random, ("keepFailed", "everyScript")):
            rules[rule] = random.chance(7, 8)
        if random.chance(1, 3):
            rules["organisers"] = random.choice(([], some(random, accounts)))
        if random.chance(1, 3):
            rules["idleSeconds"] = near(random, 1, 1, 1, IDLE_MAX)
        ballot_gas = TRANSFER + GAS_BALLOT + 80  # 80 for a few bytes of data
        gas_limit = near(random, ballot_gas, 2 * ballot_gas, 100_000) if random.chance(1, 3) else 30_000_000
        chain_id = random.choice((1, 2, 21057))
        base_fee = 1 if random.chance(1, 40) else 0  # any fee makes the genesis invalid
        return Setting(chain_id, base_fee, gas_limit, rules, alloc)

    def draw_order(self, random: Random) -> Order:
        if self.sent and random.chance(1, 10):
            return random.choice(self.sent)
        signer, action = self._draw_action(random)
        envelope, nonce = random.choice((DYNAMIC_FEE, DYNAMIC_FEE, LEGACY, ACCESS_LIST)), self.nonces[address(signer)]
        order = Order(signer, envelope, self.setting.chain, nonce, to=POLL.hex(), action=action)
        if random.chance(1, 12):
            data = draw_data(random, signer, self.setting.chain, ROLL)
            order = replace(order, to=ROLL.hex(), action=(), data=data.hex())
            gas = GAS_ENTRY
        else:
            gas = _action_gas(action)
        order = replace(order, gas=intrinsic_gas_of(order) + gas)
        self.sent.append(order)
        # `draw_edge_case` often moves one field to a boundary. It also draws a `value` (money to transfer), which this
        # ledger refuses, so that is usually removed again.
        changed = draw_edge_case(random, order, self)
        return replace(changed, value=0) if random.chance(14, 15) else changed

    def _draw_action(self, random: Random) -> tuple[int, tuple[Any, ...]]:
        """Draw a signer and an action, usually one that suits an election's phase at or near this height."""
        accounts = range(ACCOUNTS)
        if self.sent and self.sent[-1].action and random.chance(1, 4):
            return self.sent[-1].signer, self.sent[-1].action  # the same again, with the next nonce
        if not self.elections or random.chance(1, 5):
            eligible = [index for index in accounts if address(index) in self.organisers]
            return _draw_signer(random, eligible), self._draw_opening(random)
        election = random.choice(list(self.elections.values()))
        if random.chance(1, 7):
            eligible = [index for index in accounts if address(index) == election.organiser]
            known = election.ballots if random.chance(3, 4) else ()
            return _draw_signer(random, eligible), (ENROL, election.name, _draw_voters(random, known))
        is_late = self._has_voting_ended(election)
        wanted_status = "committed" if election.reveals and is_late else "enrolled"
        eligible = [index for index in accounts if election.ballots.get(address(index), ("", 0))[0] == wanted_status]
        signer = _draw_signer(random, eligible)
        kind = random.choice((VOTE, COMMIT, REVEAL))
        if random.chance(9, 10):
            secret_kind = REVEAL if is_late else COMMIT
            kind = secret_kind if election.reveals else VOTE
        return signer, self._draw_ballot(random, election, kind, signer)

    def _draw_ballot(self, random: Random, election: ElectionState, kind: int, signer: int) -> tuple[Any, ...]:
        # Sometimes the range includes the first invalid index.
        choice = random.below(len(election.choices) + (1 if random.chance(1, 6) else 0))
        name = election.name if random.chance(15, 16) else random.choice(NAMES)
        if kind == VOTE:
            return VOTE, name, choice
        if kind == COMMIT:
            return COMMIT, name, commitment_of(self.setting.chain, name, address(signer), choice)
        # A reveal usually names the choice to which the signer has committed.
        _, commitment = election.ballots.get(address(signer), ("", None))
        for index in range(len(election.choices)):
            if commitment == commitment_of(self.setting.chain, name, address(signer), index) and random.chance(5, 6):
                choice = index
        return REVEAL, name, choice, SALT if random.chance(9, 10) else "0x" + "5b" * 32

    def _draw_opening(self, random: Random) -> tuple[Any, ...]:
        name, question = random.choice(NAMES), "Who?"
        choices: tuple[str, ...] = ("x", "y")
        if random.chance(1, 6):
            question = random.choice((*_TEXTS, _RECENT_CHARACTER if self.every_script else "é"))
        if random.chance(1, 4):
            # Too few, duplicates, a choice at and above CHOICE_MAX bytes, and a list at and above CHOICES_MAX.
            choices = random.choice(
                (
                    ("x",),
                    ("x", "x"),
                    ("é" * 32, "x"),
                    ("é" * 32 + "x", "x"),
                    # The numbers 0 to 31, spelt with the letters a to j as digits.
                    tuple(
                        str(index).translate({ord("0") + digit: ord("a") + digit for digit in range(10)})
                        for index in range(32)
                    ),
                    tuple("x" * index for index in range(1, 34)),
                )
            )
        if random.chance(1, 10):
            name = random.choice(("", "-a", "A", "z" * 33))  # all invalid
        is_timed = self.has_times and random.chance(2, 3)
        opens = max(0, (self.time if is_timed else self.block.number) + random.choice((-1, 0, 0, 0, 1)))
        closes = opens + random.choice((0, 1, 1, 1, 2, 2, 3)) if random.chance(3, 4) else near(random, NEVER)
        reveals = random.choice((0, 0, 0, closes, closes + 1, closes + 2))
        return OPEN_TIMED if is_timed else OPEN, name, question, choices, opens, closes, reveals, _draw_voters(random)


def _draw_signer(random: Random, eligible: Sequence[int]) -> int:
    """Draw an account, usually from `eligible`."""
    return random.choice(eligible) if eligible and random.chance(7, 8) else random.below(ACCOUNTS)


def _draw_voters(random: Random, known: Collection[bytes] = ()) -> tuple[str, ...]:
    """Draw voters that are not `known`; rarely about VOTERS_MAX of them, or with a duplicate."""
    voters = ["0x" + address(index).hex() for index in some(random, range(ACCOUNTS)) if address(index) not in known]
    if random.chance(1, 20):
        voters = ["0x" + index.to_bytes(20).hex() for index in range(near(random, VOTERS_MAX))]
    return tuple([*voters, voters[0]] if voters and random.chance(1, 12) else voters)


def _draw_genesis_election(random: Random, name: str, accounts: list[str]) -> dict[str, Any]:
    election: dict[str, Any] = {"id": name, "question": "Who?", "choices": ["x", "y", "z"][: random.between(2, 3)]}
    election["voters"] = "alloc" if random.chance(1, 3) else some(random, accounts)
    if random.chance(1, 2):
        election["opens"] = random.below(3)
    if random.chance(2, 3):
        election["closes"] = election.get("opens", 0) + random.between(1, 3)
        if random.chance(2, 3):
            election["reveals"] = election["closes"] + random.between(1, 3)
    if random.chance(1, 3):
        election["organiser"] = random.choice(accounts)
    if random.chance(1, 40):
        election["question"] = random.choice(_TEXTS)
    return election


MODEL = PollModel

"""A seeded treasurer pays two months' wages, mistreats the table in every way, and follows the printed advice.

Asked about a doubtful row, the treasurer answers truthfully, by the payment that the command lists. No run may then
take a person beyond what the table says, and the advice must lead to a finished table.

Three things are left out, since no wallet can tell them from next month's table: a new id for a table that is finished,
a changed amount in a paid row together with changes of both the wallet and the ids, and changes in all rows of a
finished table without ids.
"""

import random
import re
import shutil
import time
from collections import Counter
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from itertools import count
from pathlib import Path

import pytest
from further_seeds import further
from rpc_world import CHAIN_ID

from cli.shell import PASSPHRASE, MiningBackend, serve
from raclette.chain.genesis import Genesis
from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.cli.output import REFUSED
from raclette.ledgers.community.treasury.actions import RESERVE, Claim, Recover, encode_action, words_of
from raclette.primitives.errors import Refused
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.primitives.units import ETHER
from raclette.wallet.account_transactions import described, fields_of
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.pending_transactions import Sent
from raclette.wallet.signing_log import SigningLog

pytestmark = pytest.mark.slow
ADMIN, PAYER, PAYEES = "admin", "payer", ("ann", "bo", "cem")
KILLED, STEPS_OF_ADVICE_MAX = 137, 7
FOUND = 154, 1_336, 1_592, 1_955  # further seeds with rare turns


@dataclass
class Wage:
    person: str
    coins: int
    number: int


class Treasurer:
    def __init__(self, seed, shell, monkeypatch):
        self.draw, self.shell = random.Random(seed), shell
        self.ledger = self.draw.choice(["community", "community", "bank", "coins"])
        self.ids = self.draw.choice(["none", "table", "rows"])
        self.travels = self.draw.random() < 0.6
        self.keeps_ids = self.travels and self.ids != "none" and self.draw.random() < 0.5
        self.keys = {person: sample_key(index) for index, person in enumerate((ADMIN, PAYER, *PAYEES))}
        self.person_of = {key.address: person for person, key in self.keys.items()}
        self.numbers, self.nonces = count(1), Counter()
        self.wages = [self._new_wage() for _ in range(self.draw.randint(2, 5))]
        self.signed, self.signed_before, self.ticks_left = {}, set(), 0
        self.give_wallets()
        self._intercept(monkeypatch)

    def genesis(self):
        alloc = {checksum_address(key.address): {"balance": str(1_000 * ETHER)} for key in self.keys.values()}
        alloc[checksum_address(RESERVE)] = {"balance": str(ETHER)}
        section = {"name": "Shop", "currency": "Taler", "symbol": "T", "decimals": 2, "recoverySeconds": 1}
        permissions = {"admin": [checksum_address(self.keys[ADMIN].address)], "send": "alloc", "issue": []}
        parameters = {"treasury": section, "permissions": permissions} if self.ledger == "community" else {}
        return Genesis(
            "pbft", self.ledger, CHAIN_ID, alloc=alloc, ledger_parameters=parameters, timestamp=int(time.time())
        )

    def _new_wage(self):
        return Wage(self.draw.choice(PAYEES), self.draw.randint(1, 3), next(self.numbers))

    def give_wallets(self):
        for folder in ("office", "laptop"):
            shutil.rmtree(folder, ignore_errors=True)
            Wallet(Path(folder)).keep(PAYER, self.keys[PAYER], PASSPHRASE)
        self.wallet = "office"

    def _intercept(self, monkeypatch):
        """Let a command die before or after any request or line of its log, and see all that it signs."""

        def tick():
            self.ticks_left -= 1
            if self.ticks_left == 0:
                raise SystemExit(KILLED)

        async def post(client, body, original=RpcClient._post):
            is_sending = isinstance(body, dict) and body["method"] == "eth_sendRawTransaction"
            for _ in range(is_sending):
                tick()
            answer = await original(client, body)
            for _ in range(is_sending):
                tick()
            return answer

        def append(log, original=SigningLog.append, **entry):
            tick()
            original(log, **entry)

        def note_signed(log, sent, *arguments, original=SigningLog.note_signed, **options):
            original(log, sent, *arguments, **options)
            self.signed[sent["hash"]] = sent

        monkeypatch.setattr(RpcClient, "_post", post)
        monkeypatch.setattr(SigningLog, "append", append)
        monkeypatch.setattr(SigningLog, "note_signed", note_signed)

    # What the chain says

    def received(self, hashes=None):
        """Return the coins that each payee has got this month, or by these transactions."""
        coins = Counter()
        for key in self.signed.keys() - self.signed_before if hashes is None else hashes:
            if self.world.backend.locate(bytes.fromhex(key[2:])):
                for payee, wei, _ in described(self.signed[key], fields_of(self.signed[key], CHAIN_ID)).purposes:
                    coins[self.person_of[payee]] += wei // ETHER
        del coins[PAYER]
        return coins

    def signed_for(self):
        """Return the persons for whom a payment has been signed this month."""
        signed = (sent for key, sent in self.signed.items() if key not in self.signed_before)
        outputs = (one for sent in signed for one in described(sent, fields_of(sent, CHAIN_ID)).purposes)
        return {self.person_of[one.payee] for one in outputs}

    def owed(self):
        return sum((Counter({wage.person: wage.coins}) for wage in self.wages), Counter())

    # Commands

    def run(self, *options):
        lines = ["name,amount" + ",id" * (self.ids == "rows")]
        for wage in self.wages:
            own_id = f",{self.month}{wage.number:0{self.digits}}" * (self.ids == "rows")
            lines.append(f"{checksum_address(self.keys[wage.person].address)},{wage.coins}{own_id}")
        Path("wages.csv").write_text("\n".join(lines))
        options += ("--id", self.month + " " * self.digits + ".") * (self.ids == "table")
        before, totals = set(self.signed), self.received()
        done = self.shell("send", "--table", "wages.csv", "--yes", "--json", "--wallet", self.wallet, *options)
        print(self.ledger, self.wallet, self.wages, *options, f"gives {done.code}:\n{done.err}")  # shown on a failure
        if self.received(self.signed.keys() - before) and not self.travels:
            self.spellings_used.add(self.digits)
        for person in self.received(self.signed.keys() - before) & (self.received() - totals):
            assert self.received()[person] <= (self.owed() + self.reduced)[person]
        return done

    def advised(self, done):
        """Return the options that the outcome of a command advises; None if this month's table is paid."""
        rows = done.json if done.out else []
        doubts = [row for row in rows if row["state"] in ("doubtful", "id taken")]
        if doubts:
            self.was_asked = True
            assert "--skip-doubtful" in done.err
            assert all(re.search(rf"line {row['line']}, .*{row['hash']}", done.err) for row in doubts)
            # A table without ids stays last month's until that is finished.
            is_last_months = any(row["hash"] in self.signed_before for row in rows if row not in doubts)
            meant = [row for row in doubts if is_last_months or self.is_meant(row, doubts, done.err)]
            paid = [str(row["line"]) for row in meant if not self.is_surplus(row, rows, done.err)]
            return ("--skip-doubtful", ",".join(paid)) * bool(paid) + ("--again",) * (len(paid) < len(doubts))
        if self.ids == "none" and rows and all(row["hash"] in self.signed_before for row in rows):
            return ("--again",) if "add --again" in done.err else ()
        if done.code == REFUSED:
            assert "Omit --again" in done.err
        return None if done.code == 0 else ()

    def is_meant(self, row, doubts, listing):
        """Return whether the row's payment, or a further one to that person, is one of this month's wages."""
        lines = "|".join(str(one["line"]) for one in doubts if one["to"] == row["to"])
        shown = Counter(re.findall(rf"line (?:{lines}), .* as (0x\w{{64}})", listing))
        further = shown - Counter(one["hash"] for one in doubts if one["to"] == row["to"])
        may_be_edited = {row["hash"], *further, *(shown if self.has_edited_paid else ())}
        return bool(may_be_edited - self.signed_before)

    def is_surplus(self, row, rows, listing):
        """Return whether only equal payments are listed for the person, and the rows above have used up this row's."""
        lines = [one["line"] for one in rows if one["to"] == row["to"] and one["state"] in ("doubtful", "id taken")]
        amounts = re.findall(rf"line (?:{'|'.join(map(str, lines))}), (.*?) to .*: (.*) was already", listing)
        if row["state"] != "doubtful" or len(amounts) > len(lines) or any(due != paid for due, paid in amounts):
            return False
        alike = [one for one in rows if all(one[key] == row[key] for key in ("hash", "to", "amount"))]
        before = [one for one in alike if one["state"] not in ("doubtful", "id taken") or one["line"] < row["line"]]
        outputs = described(sent := self.signed[row["hash"]], fields_of(sent, CHAIN_ID)).purposes
        person = self.person_of[bytes.fromhex(row["to"][2:])]
        return len(before) >= sum((self.person_of[to], str(wei)) == (person, row["amount"]) for to, wei, _ in outputs)

    def left_over(self):
        """Return options from the shell's history, which answer no question of this month."""
        choices = [(), ("--skip-doubtful", "all")] + [("--again",)] * (self.ids != "none")
        return () if self.was_asked else self.draw.choice(choices)

    def pay(self, *, is_killed):
        options = self.left_over()
        self.ticks_left = self.draw.randint(1, 3 * len(self.wages) + 4) if is_killed else 0
        for _ in range(STEPS_OF_ADVICE_MAX):
            if (done := self.run(*options)).code == KILLED:
                return
            if (options := self.advised(done)) is None:
                if self.ids == "none" and not self.was_finished:
                    self.unchanged = self.wages[0]
                self.was_finished = True
                assert self.has_edited_paid or self.received() == self.owed()
                signed, self.ticks_left = set(self.signed), 0
                assert self.run().code == 0 or self.has_edited_paid  # equal payments may have changed their rows
                assert set(self.signed) == signed
                if self.keeps_ids:
                    self.change_wallet()
                    self.run()
                return
        pytest.fail("the advice does not finish the table")

    # What happens between commands

    def edit(self):
        wage = self.draw.choice(self.wages)
        is_signed = wage.person in self.signed_for()
        if is_signed and ((self.travels and not self.keeps_ids) or wage is self.unchanged):
            return
        self.has_edited_paid |= is_signed
        owed = self.owed()
        if len(self.wages) > 1 and self.draw.random() < 0.3:
            self.wages.remove(wage)
        else:
            wage.coins = self.draw.randint(1, 3)
        if is_signed:  # what is paid cannot be taken back
            self.reduced += owed - self.owed()

    def pay_by_hand(self):
        """Somebody cannot wait for the interrupted table, and gets the wage, or what is agreed instead."""
        wage, paid = self.draw.choice(self.wages), self.received()
        if (
            paid
            and wage.person not in self.signed_for()
            and not self.was_finished
            and (self.keeps_ids or not self.travels)
        ):
            coins, self.has_edited_paid = self.draw.randint(1, wage.coins), True
            payee = checksum_address(self.keys[wage.person].address)
            self.ticks_left = 0
            assert self.shell("send", payee, str(coins), "--wallet", self.wallet).code == 0

    def pay_bonus(self):
        """Another table pays somebody meanwhile. An amount that equals a wage would hide the older equal payments."""
        payee = checksum_address(self.keys[self.draw.choice(PAYEES)].address)
        Path("bonus.csv").write_text(f"{payee},{self.draw.randint(4, 5)}")
        command = (
            "send",
            "--table",
            "bonus.csv",
            "--yes",
            "--wallet",
            self.wallet,
            "--id",
            f"bonus {next(self.numbers)}",
        )
        before, self.ticks_left = set(self.signed), 0
        assert any(self.shell(*command, *answer).code == 0 for answer in ((), ("--again",)))
        self.signed_before |= self.signed.keys() - before

    def extend(self):
        self.wages.append(self._new_wage())

    def resave(self):
        self.draw.shuffle(self.wages)

    def retype(self):
        if self.keeps_ids:
            return
        if not self.was_finished:
            self.digits = self.draw.randint(1, 3)
        elif self.ids == "table" and self.spellings_used:  # an interrupted command, from the shell's history
            self.digits = self.draw.choice(sorted(self.spellings_used))

    def change_wallet(self):
        if self.travels:
            self.wallet = "laptop" if self.wallet == "office" else "office"

    def revive(self):
        """Another node has a transaction that the command has signed before it died."""
        for sent in list(self.signed.values())[-2:]:
            with suppress(Refused):
                self.world.submit(sent.raw)

    def recover(self):
        person = self.draw.choice((*PAYEES, *[PAYER] * (2 * (self.travels and not self.keeps_ids))))
        if self.ledger != "community":
            return
        self.replace_key(person)
        if person == PAYER:
            self.give_wallets()

    def replace_key(self, person):
        """Recover a person's account, and return the claim."""
        old, new = self.keys[person], AccountKey(self.draw.randbytes(32))
        self._act(self.keys[ADMIN], Recover(old.address, new.address, None))
        self.keys[person], self.person_of[new.address] = new, person
        return self._act(new, Claim(old.address, new.public_key))

    def _act(self, key, action):
        fields = {"chain_id": CHAIN_ID, "nonce": self.nonces[key.address], "to": RESERVE, "value": 0}
        self.nonces[key.address] += 1
        self.world.submit(raw := sign_transaction(key, **fields, data=encode_action(*words_of(action))))
        for _ in range(2):
            self.world.mine(final=True)
        return Sent(raw, fields["nonce"])

    def begin_month(self, month):
        self.month, self.digits, self.signed_before = month, 3, set(self.signed)
        self.was_finished = self.has_edited_paid = self.was_asked = False
        self.spellings_used, self.reduced, self.unchanged = set(), Counter(), None

    def pay_month(self, month):
        self.begin_month(month)
        actions = self.edit, self.extend, self.resave, self.retype, self.change_wallet, self.revive, self.recover
        actions += self.pay_by_hand, self.pay_bonus
        for _ in range(self.draw.randint(1, 3)):
            self.pay(is_killed=True)
            for action in self.draw.sample(actions, self.draw.randint(1, 4)):
                print(action.__name__)
                action()
        self.pay(is_killed=False)


@pytest.mark.parametrize("seed", [*range(40), *FOUND, *further(*sorted(set(range(40, 2_000)) - set(FOUND)))])
def test_no_person_gets_more_than_the_table_says_and_the_advice_finishes_it(shell, tmp_path, monkeypatch, seed):
    monkeypatch.chdir(tmp_path)
    treasurer = Treasurer(seed, shell, monkeypatch)
    with contextmanager(serve)(backend=MiningBackend(treasurer.genesis())) as treasurer.world:
        shell.env["RACLETTE_RPC"] = treasurer.world.url
        for month in ("may", "june"):
            treasurer.pay_month(month)

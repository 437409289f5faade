"""Tests of `raclette election mail`, against an SMTP server on loopback."""

import email
import email.header
import email.policy
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
from electors import Elector
from members import network_up

from cli.mail_server import PASSWORD, SENDER, mail_server
from cli.shell import up_here
from raclette.cli import prompts
from raclette.cli.output import REFUSED, USAGE, VERDICT_FAILED
from raclette.primitives.errors import ConfigError, StoreRefused
from raclette.wallet.client import RpcClient
from raclette.wallet.secret_elections.link_files import read_invitations
from raclette.wallet.secret_elections.mail import messages
from raclette.wallet.secret_elections.mail.journal import SENT, UNCERTAIN, open_journal
from raclette.wallet.secret_elections.mail.mailing import local_end
from raclette.wallet.secret_elections.mail.sources import read_source
from raclette.wallet.secret_elections.members import Member
from raclette.webapp.site import STATIC

ADDRESSES = [f"voter{number}@example.org" for number in range(1000)]
MAIL = ("election", "mail", "board-links")
JOURNAL = Path("board-links/board-mail.journal")


def election(shell, *words):
    outcome = shell("election", *words, "--json")
    assert outcome.code == 0, outcome.err
    return outcome.json


def announce(shell, page, count):
    voters = ",".join(ADDRESSES[:count])
    election(shell, "open", "board", "Fee", "-v", voters, "-vOtto", "--trustee=Tea", "--lasting=1h", "--page", page)


def links(batch="voters-1"):
    return [one.url for one in read_invitations(Path(f"board-links/{batch}.csv"))]


def make_key(shell):
    election(shell, "ceremony", *links("trustees-1"), "--secret=tea")


def mail(shell, box, *words, typed="", **environment):
    return shell(*MAIL, *box.options, *words, "--json", typed=typed, **box.environment | environment)


def listed(outcome, key):
    return [one["email"] for one in outcome.json[key]]


def received_links(box):
    return [re.search(r"http\S+", message.get_content())[0] for message in box.messages]


@pytest.fixture
def announced(shell, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with up_here("poll", tmp_path / "network", shell):
        announce(shell, shell.env["RACLETTE_RPC"], 5)
        yield shell


@pytest.fixture
def voting(announced):
    make_key(announced)
    return announced


def mail_across_a_kill(shell, folder, tls, count):
    """Kill the command while a message awaits its confirmation, repeat it, and return the received links."""
    JOURNAL.unlink(missing_ok=True)
    with mail_server(folder, tls) as box:
        command = [sys.executable, "-m", "raclette", *MAIL, *box.options, "--yes"]
        box.on_message = lambda _: len(box.messages) == count // 2 and process.kill()
        environment = os.environ | box.environment | {"RACLETTE_WALLET": shell.env["RACLETTE_WALLET"]}
        with subprocess.Popen(command, env=environment) as process:
            assert process.wait() == -signal.SIGKILL
        resumed = mail(shell, box, "--yes")
    assert (resumed.code, listed(resumed, "uncertain")) == (VERDICT_FAILED, [ADDRESSES[count // 2 - 1]])
    assert (box.recipients, received_links(box)) == (ADDRESSES[:count], links()[:count])
    return received_links(box)


@pytest.mark.slow
@pytest.mark.parametrize("tls", ["starttls", "implicit"])
def test_mail_arrives_once_across_a_kill(voting, tmp_path, tls):
    election(voting, "vote", mail_across_a_kill(voting, tmp_path, tls, 5)[-1], "yes")


@pytest.mark.long
@pytest.mark.live
def test_thousand_invitations_arrive_once_and_one_votes_in_a_browser(shell, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with network_up(tmp_path / "network", "--ledger=poll", "-n1") as network:
        shell.env |= network.ready["environment"]
        announce(shell, network.page, 1000)
        make_key(shell)
        for tls in ("starttls", "implicit"):
            received = mail_across_a_kill(shell, tmp_path, tls, 1000)
        with Elector(tmp_path) as browser:
            browser.visit(received[-1], "Check my choice")
            browser.tick("Yes")
            browser.cast("Your vote is recorded")


@pytest.mark.slow
def test_mail_waits_for_key_and_consent_and_keeps_links_private(announced, tmp_path, monkeypatch):
    calls, call = [], RpcClient.call
    with mail_server(tmp_path) as box:
        assert "has not begun" in announced.refusal(REFUSED, *MAIL, *box.options, "--yes")
        make_key(announced)
        assert "--yes" in announced.refusal(USAGE, *MAIL, *box.options)
        assert mail(announced, box, "--test").code == 0
        monkeypatch.setattr(prompts, "is_terminal", lambda: True)
        assert listed(mail(announced, box, typed="n\n"), "remaining") == ADDRESSES[:5]
        monkeypatch.setattr(RpcClient, "call", lambda self, *asked: calls.append(asked) or call(self, *asked))
        sent = mail(announced, box, typed="y\n")
    assert box.recipients == [SENDER] * 3 + ADDRESSES[:5]
    assert all(link.endswith("#TEST") for link in received_links(box)[:3])
    assert (sent.code, [one["name"] for one in sent.json["without_address"]]) == (0, ["Otto"])
    assert calls
    assert "@" not in f"{calls}{JOURNAL.read_text()}"
    for one in read_source(Path("board-links")):
        assert one.link.secret not in f"{calls}{JOURNAL.read_text()}{sent.out}{sent.err}"
        assert one.link.key.address.hex() not in str(calls).lower()


@pytest.mark.slow
def test_mail_asks_the_node_in_the_links_and_not_a_running_sample_network(voting, tmp_path, monkeypatch):
    monkeypatch.setattr("raclette.cli.sample_network.running_networks", lambda: pytest.fail("looked for a network"))
    with mail_server(tmp_path) as box:
        assert mail(voting, box, "--yes", RACLETTE_RPC=None).json["sent"] == 5


@pytest.mark.slow
def test_mail_sends_nothing_without_verified_tls_and_login(voting, tmp_path):
    untrusted = {"SSL_CERT_FILE": None}
    for server, environment, cause in (
        (["starttls"], {"RACLETTE_SMTP_PASSWORD": "brie"}, "refused the login"),
        (["starttls"], untrusted, "not trusted"),
        (["implicit"], untrusted, "not trusted"),
        (["starttls", "DNS:other.example.org"], {}, "mismatch"),
        ([None], {}, "offers no TLS"),
    ):
        with mail_server(tmp_path, *server) as box:
            failed = mail(voting, box, "--yes", **environment)
        assert cause in failed.err
        assert (failed.code, listed(failed, "remaining"), box.messages) == (VERDICT_FAILED, ADDRESSES[:5], [])
        assert bool(box.logins) == ("login" in cause)


@pytest.mark.slow
def test_mail_resumes_after_refusal_quota_and_lost_connection(voting, tmp_path):
    with mail_server(tmp_path) as box:
        box.refused, box.quota = {ADDRESSES[0]: "550 5.1.1 No such user"}, 1
        stopped = voting(*MAIL, *box.options, "--yes", **box.environment)
        assert "Daily quota" in stopped.err
        assert "4 still to be mailed" in stopped.out
        assert f"{ADDRESSES[0]}, refused: 550 5.1.1 No such user" in stopped.out
        assert listed(mail(voting, box, "--yes", "--again", ADDRESSES[1]), "remaining") == [ADDRESSES[1]]

        box.refused, box.quota, box.on_message = {}, None, lambda transport: transport.abort()
        lost = mail(voting, box, "--yes")
        assert "was lost" in lost.err
        assert (listed(lost, "uncertain"), len(lost.json["remaining"])) == ([ADDRESSES[3]], 3)

        box.on_message = lambda transport: None
        assert mail(voting, box, "--yes").json["sent"] == 3
        assert mail(voting, box, "--yes", "--again", ADDRESSES[3]).json["sent"] == 1
        assert mail(voting, box, "--yes").code == 0
    assert (sorted(box.recipients[:5]), box.recipients[5:]) == (ADDRESSES[:5], [ADDRESSES[3]])


@pytest.mark.slow
def test_mail_reconnects_while_connections_deliver(voting, tmp_path, monkeypatch):
    monkeypatch.setattr("raclette.wallet.secret_elections.mail.mailing.RECONNECT_PAUSE_S", 0)
    for reply in ("421 4.7.0 Too many messages", "452 Too many recipients", None):
        JOURNAL.unlink(missing_ok=True)
        with mail_server(tmp_path) as box:
            box.per_connection, box.limit_reply = 0, reply
            assert (mail(voting, box, "--yes").code, box.logins) == (VERDICT_FAILED, 1)
            box.per_connection = 2
            sent = mail(voting, box, "--yes")
        assert (sent.code, box.logins, sorted(box.recipients)) == (0, 4, ADDRESSES[:5])
        assert f"To: {box.recipients[0]}" in sent.err


@pytest.mark.slow
def test_mail_stops_at_deferred_recipients_which_do_not_block_the_others(voting, tmp_path, monkeypatch):
    monkeypatch.setattr("raclette.wallet.secret_elections.mail.mailing.RECONNECT_PAUSE_S", 0)
    with mail_server(tmp_path) as box:
        box.refused = dict.fromkeys(ADDRESSES[:3], "450 Try later")
        assert "3 recipients in a row: 450 Try later" in mail(voting, box, "--yes").err
        assert box.recipients == []
        assert listed(mail(voting, box, "--yes"), "remaining") == ADDRESSES[:3]


@pytest.mark.slow
def test_mail_retries_the_recipients_behind_lasting_refusals(voting, tmp_path, monkeypatch):
    monkeypatch.setattr("raclette.wallet.secret_elections.mail.mailing.RECONNECT_PAUSE_S", 0)
    for count, reply in ((3, "450 Try later"), (4, "450 Busy"), (1, "451 4.3.0 Lookup failed"), (1, "554 5.7.1 No")):
        JOURNAL.unlink(missing_ok=True)
        with mail_server(tmp_path) as box:
            box.refused = dict.fromkeys(ADDRESSES[:5], "450 4.2.0 Greylisted")
            mail(voting, box, "--yes")
            box.refused = dict.fromkeys(ADDRESSES[:count], reply)
            mail(voting, box, "--yes")
            assert mail(voting, box, "--yes").code == VERDICT_FAILED
        assert box.recipients == ADDRESSES[count:5], reply


def test_long_name_of_a_sender_is_split_into_short_encoded_words():
    name = "Kleingärtnerverein Grüne Höhe Zürich, Wahlausschuss für die Mitgliederversammlung"
    sender = email.message_from_bytes(messages.encode(messages.INVITATION, Member(name, SENDER), SENDER))["From"]
    assert max(map(len, sender.split())) <= 75
    assert str(email.header.make_header(email.header.decode_header(sender))) == f"{name} <{SENDER}>"


@pytest.mark.slow
def test_reminder_skips_used_removed_and_replaced_links_and_names_the_new_end(voting, tmp_path):
    with mail_server(tmp_path) as box:
        mail(voting, box, "--yes")
        election(voting, "vote", links()[0], "yes")
        election(voting, "remove", "board", ADDRESSES[1])
        election(voting, "replace", "board", ADDRESSES[2])
        end = election(voting, "extend", "board", "--lasting=9days")["closes_at"]
        assert [mail(voting, box, "--yes", "--remind").json["sent"] for _ in range(2)] == [3, 0]
        assert received_links(box)[5:] == [*links()[3:5], *links("voters-2")]
        assert f"Voting ends on {local_end(end)}" in box.messages[-1].get_content()
        Path("own.txt").write_text("Bald: {title}\r\n\r\nGrüße\r\n{link}", "utf-8-sig")
        assert mail(voting, box, "--yes", "--remind", "--round=2", "--message=own.txt").json["sent"] == 3
        assert (box.messages[-1]["Subject"], box.messages[-1].get_content()[:5]) == ("Bald: Fee", "Grüße")


@pytest.mark.slow
def test_mail_logs_in_as_another_user_or_not_at_all(voting, tmp_path):
    with mail_server(tmp_path) as box:
        other = ('--sender="Club, The" <board@example.org>', "--user", SENDER)
        assert mail(voting, box, "--test", *other, typed=PASSWORD, RACLETTE_SMTP_PASSWORD=None).code == 0
        assert box.messages[0]["From"].addresses[0].display_name == "Club, The"
        assert "contradicts" in voting.refusal(USAGE, *MAIL, *box.options, *other, "--no-login")
        box.needs_login = False
        assert mail(voting, box, "--yes", "--no-login", RACLETTE_SMTP_PASSWORD=None).json["sent"] == 5
        assert "no test was sent" in mail(voting, box, "--test").err
    assert box.logins == 1


@pytest.mark.slow
def test_mail_warns_of_an_outdated_file_and_continues_with_the_new_one(voting, tmp_path):
    election(voting, "replace", "board", ADDRESSES[2])
    old, new = (Path(f"board-links/voters-{number}.csv").read_bytes() for number in (1, 2))
    Path("list.csv").write_bytes(old)
    Path("list (1).csv").write_bytes(old + new.partition(b"\n")[2])
    with mail_server(tmp_path) as box:
        assert (
            "missing from this list: 1;"
            in voting("election", "mail", "list.csv", *box.options, "--yes", **box.environment).err
        )
        start = time.monotonic()
        resumed = voting("election", "mail", "list (1).csv", *box.options, "--yes", "--pause=1", **box.environment)
        assert time.monotonic() - start >= 1
    assert "missing from this list" not in resumed.err
    assert received_links(box)[4:] == links("voters-2")


@pytest.mark.slow
def test_mail_warns_of_local_links_unproven_answers_and_a_past_end(voting, tmp_path, monkeypatch):
    call = RpcClient.call

    async def lying(self, *asked):
        answer = await call(self, *asked)
        return answer | {"closes_at": -(10**15)} if "secret_election" in asked else answer

    with mail_server(tmp_path) as box:
        said = mail(voting, box, "--test").err
        assert "only on this machine" in said
        assert "not proven" in said
        assert "voting ended" not in said
        monkeypatch.setattr(RpcClient, "call", lying)
        assert "voting ended" in mail(voting, box, "--test").err


@pytest.mark.parametrize("delimiter", ",;\t")
def test_mail_merge_file_may_have_its_columns_moved_but_not_repeated(tmp_path, delimiter):
    link = f"https://vote.example.org/elections/board/vote#{'2' * 22}"
    text = f'"link",email,name,weight,work\r\n{link},a@example.org,Åsa,1,b@example.org\r\n'.replace(",", delimiter)
    (path := tmp_path / "list.csv").write_text(text, "utf-8-sig")
    assert read_source(path)[0].member[:2] == ("Åsa", "a@example.org")
    path.write_text(text.replace("work", "email"), "utf-8-sig")
    with pytest.raises(ConfigError, match="several columns 'email'"):
        read_source(path)


@pytest.mark.parametrize("text", ["a\nBcc: eve@example.org", "<b>{link}</b>", "=?utf-8?q?a=0ABcc:_x?=", "é李" * 90])
def test_message_keeps_names_and_titles_as_text(text):
    letter = messages.INVITATION.filled({"name": text, "title": text, "end": "noon", "link": "LINK"})
    data = messages.encode(letter, Member("Club", SENDER), ADDRESSES[0])
    message, line = email.message_from_bytes(data, policy=email.policy.default), text.replace("\n", " ")
    assert (message["Subject"], message["Bcc"]) == (f"Invitation to vote: {line}", None)
    assert (message.get_content_type(), message.get_content().splitlines()[0]) == ("text/plain", f"Hello {line},")
    assert b"\n" not in data.replace(b"\r\n", b"")


@pytest.mark.parametrize(
    ("text", "cause"),
    [("A\n{link}", "empty line"), ("A\n\nB", "lacks"), ("{link}\n\n{link}", "log"), ("A\n\n{nam}{link}", "unknown")],
)
def test_message_file_is_checked(tmp_path, text, cause):
    (path := tmp_path / "message").write_text(text)
    with pytest.raises(ConfigError) as refusal:
        messages.read_letter(path)
    assert cause in str(refusal.value).removeprefix(str(path))


def test_every_catalogue_has_the_built_in_texts():
    for language in {"de", *(path.stem for path in STATIC.glob("texts/*.json"))}:
        for letter in (messages.INVITATION, messages.REMINDER):
            assert "{link}" in messages.translated(letter, language, STATIC / "texts").text


def test_mail_merge_file_loses_its_apostrophes_and_may_not_repeat_a_link(tmp_path):
    link = f"https://vote.example.org/elections/board/vote#{'2' * 22}"
    (path := tmp_path / "list.csv").write_text(f"name,email,weight,link\n't Hart;'=1,'+a@example.org,1,{link}\n")
    assert read_source(path)[0].member == Member("'t Hart;=1", "+a@example.org")
    path.write_text(f"{path.read_text()}Bo,bo@example.org,1,{link}\n")
    with pytest.raises(ConfigError, match="the same invitation link"):
        read_source(path)


def test_journal_reads_format_1_with_a_torn_line_and_refuses_other_formats_and_writers(tmp_path):
    path, account = tmp_path / "journal", "0x" + "ab" * 20
    path.write_text(f"raclette mail journal, format 1\n0 {account} uncertain\n1 {account} sent\n0 {account} se")
    for state in (UNCERTAIN, SENT):
        with open_journal(path, 0) as journal:
            assert journal.states == {account: state}
            journal.note(account, SENT)
            with pytest.raises(StoreRefused), open_journal(path, 0):
                pass
    path.write_text("raclette mail journal, format 2\n")
    with pytest.raises(ConfigError, match="later version"), open_journal(path, 0):
        pass


@pytest.mark.slow
def test_repeat_counts_the_earlier_message_and_next_round_waits_for_this_one(voting, tmp_path):
    with mail_server(tmp_path) as box:

        def remind(*words):
            return voting(*MAIL, *box.options, "--yes", "--remind", *words, **box.environment)

        box.quota = 2
        remind()
        stopped = remind().out
        assert "sent: 0; sent earlier: 2" in stopped
        assert "--round" not in stopped
        box.quota = None
        repeated = remind("--again", ADDRESSES[0])
        assert "board-mail.journal: 1" in repeated.err
        assert "sent: 1; sent earlier: 1" in repeated.out
        remind()
        assert "use --round 2" in remind().out


@pytest.mark.slow
def test_mail_merge_file_may_declare_its_separator_and_a_wrong_header_is_named(announced):
    original, saved = Path("board-links/voters-1.csv"), Path("saved.csv")
    text = "sep=;\n" + original.read_text("utf-8-sig").replace(",", ";")
    saved.write_text(text)
    assert read_invitations(saved) == read_invitations(original)
    for old, new, said in (("email", "mail", "header in line 2 lacks email"), ("http", ";", "line 3 is damaged")):
        saved.write_text(text.replace(old, new, 1))
        with pytest.raises(ConfigError, match=said):
            read_invitations(saved)

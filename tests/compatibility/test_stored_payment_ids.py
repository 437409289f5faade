"""What wallets store to recognise a paid id: marks in signatures, ids of tables and their rows, and the signing log.

If any of them changed, a later wallet would not find these payments, and could pay them again.
"""

from hashlib import sha256

from raclette.chain.genesis import sample_key
from raclette.chain.transaction import sign_transfer
from raclette.store.unique_signer import UniqueSigner
from raclette.wallet.account_transactions import described, fields_of
from raclette.wallet.payment_ids import MarkSearch, Rounds, command_id, mark_of, table_id
from raclette.wallet.pending_transactions import Sent
from raclette.wallet.signing_log import SigningLog

BOB = bytes(range(20))
LOG_NAME = "ff705600f5e683b4ad7f58b39f5ff57e163bfffc5abbaae591b895f13cbdf972"


def signed(payment_id, nonce=3):
    return sign_transfer(UniqueSigner(sample_key(0), mark_of(payment_id)), chain_id=7, nonce=nonce, to=BOB, value=5)


def test_ids_give_the_stored_transactions():
    ids = command_id("wages-2027-01"), table_id("wages-2027-01")
    assert [sha256(signed(one)).hexdigest() for one in ids] == [
        "d5bbcddf8471d9677cf061c6f72903e5dbb1fc45cd3a7da11fe8559bae7e4fe8",
        "acda086ea238667be99ad09e459fda91cfc0d7b4e86815b011743f473a363443",
    ]


def test_table_without_ids_has_the_stored_names():
    rounds = Rounds([(BOB, 9, "thanks"), (BOB, 4, "thanks")])
    assert rounds.old_name(1) == "table 059e7b3bba673269b578c6ec843ddb7b2fb4d373c7628f5f5503e448c5585812 round 1"
    assert rounds.name(1) == "table fd75418a7df31b1f0e1ae2da0ac2582b4ba5eda6696ec464dbd4aa4b0752166a round 1"


def test_rows_that_release_0_27_has_paid_before_an_interruption_are_found():
    ids = [
        command_id(f"{name} {BOB.hex()} {ordinal}")
        for name, ordinal in (("april", 1), *(("may", n) for n in (1, 10, 11, 2)))
    ]
    sent = [Sent(signed(one, nonce), nonce) for nonce, one in enumerate(ids)]
    earlier = [described(one, fields_of(one, 7)) for one in sent]
    found = MarkSearch(sample_key(0), 7).of_table("may", "may", earlier)
    assert found == {one["hash"]: table_id("may") for one in sent[1:]}


def test_signing_log_of_format_1_opens(tmp_path):
    (tmp_path / "signed").mkdir()
    (tmp_path / "signed" / LOG_NAME).write_text(
        '\n{"format": 1, "hash": "0xab", "nonce": 3}\n{"format": 1, "checked": 4}\n{"format": 1, "reported": "a round"}'
    )
    log = SigningLog(tmp_path, "0x01", BOB)
    log.read()
    assert (log.nonces, log.checked, log.reported) == ({"0xab": 3}, 4, {"a round"})


def test_signing_log_of_format_2_opens_also_with_a_line_that_a_crash_has_cut(tmp_path):
    (tmp_path / "waiting" / "signed").mkdir(parents=True)
    (tmp_path / "waiting" / "signed" / LOG_NAME).write_text(
        '{"format": 2, "begun": ["table id may", "table id june"], "height": 4}\n'
        '{"format": 2, "adopted": [["0xcd:0", "table id may"]], "dismissed": [["0xef:1", "a"]]}\n'
        '{"format": 2, "hash": "0xab", "nonce": 3, "raw": "01", "id": "table id june", "is_row": true}\n'
        '{"format": 2, "finished": ["table id ju\n'
        '{"format": 2, "final": [["0xab", 7, true]]}\n'
        '{"format": 2, "finished": ["table id may"], "at": 5.5}\n'
    )
    log = SigningLog(tmp_path, "0x01", BOB)
    log.read()
    assert (log.signed["0xab"].raw, log.rows, log.final) == (b"\x01", {"0xab"}, {"0xab": (7, True)})
    assert (log.adopted, log.dismissed) == ({"0xcd:0": ["table id may"]}, {"0xef:1": {"a"}})
    assert (log.unfinished, log.finished) == ({"table id june": 4}, {"table id may": 5.5})

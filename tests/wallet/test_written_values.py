"""Tests that the text of a command's arguments keeps the digests of stored records, on any version of Unicode."""

import sys
import unicodedata

from raclette.wallet.pending_transactions import Sent
from raclette.wallet.send_records import Record, Request
from raclette.wallet.written_values import written

UNASSIGNED = "\U000e0fff"


def test_text_equals_repr_for_the_characters_that_python_knows():
    known = "".join(one for one in map(chr, range(0x3100)) if unicodedata.category(one) != "Cn")
    values = (
        (),
        (known + chr(sys.maxunicode - 2),),
        ["it's", 'a "b"', "\\'\"", b"\xff'", None, True, -1.5],
        ("a", [(1,)]),
    )
    assert written(values) == repr(values)


def test_unassigned_character_is_not_escaped():
    assert written(UNASSIGNED) == f"'{UNASSIGNED}'"


def test_record_that_release_0_27_has_named_by_repr_is_continued(tmp_path):
    request = Request("0x01", 7, bytes(20), "send", (UNASSIGNED,))
    with Record(tmp_path, request, None) as record:
        record.keep(0, Sent(b"\x01", None))
    new, old = request.stored_digests
    record.path.with_name(record.path.name.replace(new, old)).write_text(record.path.read_text().replace(new, old))
    record.path.unlink()
    with Record(tmp_path, request, None) as repeated:
        repeated.open(is_new=False)
    assert (new != old, list(repeated.transactions)) == (True, [0])

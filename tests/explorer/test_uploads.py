"""Tests of parsing multipart forms with files, as browsers, curl and hostile clients send them."""

import pytest

from raclette.explorer.uploads import PART_HEADER_BYTES_MAX, PARTS_MAX, read_form
from raclette.primitives.errors import ConfigError


def _part(disposition: bytes, content: bytes, more: bytes = b"") -> bytes:
    return b"--x\r\nContent-Disposition: form-data; %b\r\n%b\r\n%b\r\n" % (disposition, more, content)


def test_read_form_returns_fields_and_files():
    body = _part(b'name="back"', b"account/0x00") + _part(
        b'name="files"; filename="C%22 \xc3\xa9.sol"', b"a\r\n--y\r\n\r\nb", b"Content-Type: text/plain\r\n"
    )
    form = read_form(body + _part(b'name="files"; filename=""', b"") + b"--x--\r\n")
    assert form.fields == {"back": "account/0x00"}
    assert form.files == [("C%22 é.sol", b"a\r\n--y\r\n\r\nb")]


def test_read_form_keeps_the_last_part_of_a_file_name():
    assert read_form(_part(b'name="f"; filename="../../a\\"b.sol"', b"") + b"--x--").files == [('a"b.sol', b"")]
    assert read_form(_part(b"filename=a.sol; name=f", b"1") + b"--x--").files == [("a.sol", b"1")]


@pytest.mark.parametrize(
    ("body", "said"),
    [
        (b"", "no boundary"),
        (b"--" + b"a" * 100 + b"\r\n\r\n", "no boundary"),
        (b"--a\r\n\r\n" * 40_000 + b"--a--\r\n", f"more than {PARTS_MAX} parts"),
        (_part(b'name="a"', b""), "before its last boundary"),
        (_part(b'name="a"', b"", b"X: " + b"a" * PART_HEADER_BYTES_MAX + b"\r\n") + b"--x--", "bytes of them"),
    ],
)
def test_read_form_refuses_malformed_or_oversized_bodies(body, said):
    with pytest.raises(ConfigError, match=said):
        read_form(body)

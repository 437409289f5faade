"""Tests of key derivation from a mnemonic."""

import pytest

from raclette.dev.accounts import derive_keys

PHRASE = "legal winner thank year wave sausage worth useful legal winner thank yellow"


@pytest.mark.slow
def test_mnemonic_gives_the_same_keys_in_every_unicode_form() -> None:
    wide = "".join(chr(ord(letter) + 0xFEE0) if letter != " " else "\u3000" for letter in PHRASE.upper())
    forms = (PHRASE, wide, PHRASE.replace("s", "\u017f"))
    assert len({derive_keys(form, 1)[0].address for form in forms}) == 1
    assert derive_keys("te\ufb06 " * 11 + "junk", 1)[0].address.hex() == "f39fd6e51aad88f6f4ce6ab8827279cfffb92266"

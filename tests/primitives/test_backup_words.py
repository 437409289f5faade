"""The backup words in Python. `webapp/test_wallet_logic.py` gives the same vectors to the page."""

import json
from pathlib import Path

import pytest

from raclette.primitives.backup_words import words_of
from raclette.primitives.errors import Misuse
from raclette.primitives.key_import import key_if_backup_words, read_key

pytestmark = pytest.mark.slow
VECTORS = json.loads(Path(__file__).with_name("backup_words.json").read_text())


@pytest.mark.parametrize(("secret", "words"), VECTORS["words"].items())
def test_backup_words_and_key_give_each_other(secret, words):
    key = read_key(words, str)
    assert (key.secret.hex(), words_of(key), key_if_backup_words(words)) == (secret, words.split(), None)
    phrase = words.removeprefix("cheese ")
    assert read_key(phrase, str).secret != key.secret == key_if_backup_words(phrase).secret


@pytest.mark.parametrize("text", VECTORS["spellings"]["texts"])
def test_backup_words_are_read_in_any_layout(text):
    assert read_key(text, str).secret.hex() == VECTORS["spellings"]["key"]


@pytest.mark.parametrize("text", VECTORS["refused"])
def test_wrong_backup_words_are_refused(text):
    with pytest.raises(Misuse, match="not a recovery phrase"):
        read_key(text, str)

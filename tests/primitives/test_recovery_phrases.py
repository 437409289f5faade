"""Tests of reading BIP-39 phrases and keys from pasted text: the right account, or a refusal with its cause."""

import json

import pytest

from raclette.primitives.errors import Misuse
from raclette.primitives.key_import import read_key

# Read across two columns instead of down, this one passes the checksum, too: as another account.
WORDS = ["decade", "into", "shell", "absorb", "discover", "solve", "choose", "hub", "circle", "sail", "weather", "road"]
OWNER = "3e832eac4b466b18b34304db7310dd1ecd9e8de3"
SECRET = "1f" * 32
HOLDER = "a88b710fafff68e3d7bb4b3dd72c358b5bdb9a18"
NUMBERED = list(enumerate(WORDS, 1))
ROWS = [(NUMBERED[row], NUMBERED[row + 6]) for row in range(6)]


def rows(form: str, gap: str = "   ") -> str:
    """The phrase in two columns that are read down; `form` has {0} for the number and {1} for the word."""
    return "\n".join(gap.join(form.format(*cell) for cell in row) for row in ROWS)


@pytest.mark.parametrize(
    "text",
    [rows("{0}. {1}"), rows("{0};{1}", ";"), "No,Word,No,Word\n" + rows("{0},{1}", ","), rows("{1} ({0})"),
     "Our wallet,,,\nNo,Word,No,Word\n" + rows("{0}.0,{1}", ","), rows("{0}E+00\t{1}", "\t").replace("0E+00", "0"),
     "Recovery phrase:\n" + rows("{0}: {1}"), rows("Word {0}: {1}"), rows("| {0} | {1}"), rows("#{0} {1}", "\t"),
     " ".join(map(str, range(1, 13))) + "\n" + " ".join(WORDS), " ".join(WORDS[:6]) + "\n" + " ".join(WORDS[6:]),
     "# of bob\nexport SEED='" + " ".join(WORDS) + "'\nNODE=${URL}\n", "\u201c" + " \u2013 ".join(WORDS) + "\u201d",
     "\u00a0".join(WORDS).upper(), ",".join(WORDS) + ",,\n", json.dumps(WORDS),
     json.dumps({"mnemonic": " ".join(WORDS)}),
     json.dumps({"seed": {str(number): word for number, word in NUMBERED}}), "My wallet words\n" + " ".join(WORDS),
     f"Address: 0x{OWNER}\nPhrase:\n" + " ".join(WORDS) + "\n\nAccounts:\n",
     f"Passphrase: {' '.join(WORDS)}\nPath: m/44'/60'/0'/0/\nTOKEN_ADDRESS=0x{HOLDER}\nRACLETTE_PASSPHRASE=fondue"],
    ids=["columns", "semicolons", "table", "numbers after", "title", "exponents", "colons", "word n",
         "markdown", "hashes", "numbers first",
         "folded", "settings", "curly", "spaces", "commas", "list", "object", "numbered object", "heading", "tool",
         "remarks"],
)  # fmt: skip
def test_phrase_is_read_in_the_order_of_its_words(text: str) -> None:
    assert read_key(text, lambda: "").address.hex() == OWNER


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (rows("{1}"), "its columns are two recovery phrases"),
        (rows("{0}. {1}").replace("7.", "1."), "the words are numbered wrongly"),
        (" ".join(WORDS).replace("shell", "shel"), "word 3 is not in the BIP-39 word list"),
        (" ".join(WORDS[1:]), "it has 11 words"),
        (" ".join([WORDS[1], WORDS[0], *WORDS[2:]]), "two are swapped"),
        (f"Address: 0x{HOLDER}\nPhrase: " + " ".join(WORDS), "but names a different address"),
        (" ".join(WORDS) + f"\n0x{HOLDER}", "but names a different address"),
        (f"Phrase: {' '.join(WORDS)}\nAccount 3: 0x{HOLDER}", "but names a different address"),
        (f"Phrase: {' '.join(WORDS)}\nPath: m/44'/60'/0'/0/3", "with the path m/44'/60'/0'/0/3"),
        (json.dumps({"mnemonic": {"phrase": " ".join(WORDS), "path": "m/44h/60h/1h/0/0"}}), "with the path"),
        (json.dumps({"mnemonic": " ".join(WORDS), "initialIndex": 2}), "the number of another account"),
        (f"Phrase: {' '.join(WORDS)}\nBIP39 passphrase: fondue", "with a passphrase"),
        (
            "inocente bifurcar combinar ciente facial distante sonegar envergar rota migrar siri suspiro",
            "known language",
        ),
    ],
)
def test_phrase_that_is_not_clear_is_refused_with_the_cause(text: str, said: str) -> None:
    with pytest.raises(Misuse) as caught:
        read_key(text, lambda: "")
    assert said in str(caught.value)
    assert WORDS[4] not in str(caught.value)


@pytest.mark.parametrize(
    "text",
    [
        f"Successfully created new keypair.\nAddress:     0x{HOLDER}\nPrivate key: 0x{SECRET}\n",
        f"Account #0: 0x{HOLDER} (10000 ETH)\nPrivate Key: 0x{SECRET}\n",
        json.dumps({"addresses": {"0x" + HOLDER: "0x" + HOLDER}, "private_keys": {"0x" + HOLDER: "0x" + SECRET}}),
        f"TX_HASH=0x{'ab' * 32}\nNODE=http://127.0.0.1:8545/${{NAME}}\nDEPLOYER_KEY={SECRET}\n",
        f"name;private key\r\nbob;{SECRET}\r\n;\r\n",
    ],
    ids=["cast", "anvil", "ganache", "settings", "table"],
)
def test_the_only_key_among_other_text_is_taken(text: str) -> None:
    assert read_key(text, lambda: "").address.hex() == HOLDER


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (f"A_KEY={SECRET}\nB_KEY={'2f' * 32}", "has 2 different keys"),
        (f"Transaction hash: 0x{SECRET}", "not a private key"),
        (f"Transaction hash\n0x{SECRET}", "not a private key"),
        ('{"data": "q83v", "iv": "q83v", "salt": "q83v"}', "MetaMask's own vault"),
        (
            '{"KeyringController": {"vault": "{\\"data\\":\\"q8\\",\\"iv\\":\\"q8\\",\\"salt\\":\\"q8\\"}"}}',
            "own vault",
        ),
    ],
)
def test_text_without_exactly_one_key_is_refused(text: str, said: str) -> None:
    with pytest.raises(Misuse, match=said):
        read_key(text, lambda: "")

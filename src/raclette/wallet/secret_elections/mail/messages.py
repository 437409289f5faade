"""The text of an invitation or reminder, and its form as a plain-text mail."""

import json
import re
from collections.abc import Mapping
from email import charset, policy, utils
from email.header import Header
from email.message import Message
from pathlib import Path
from typing import NamedTuple

from raclette.primitives.errors import ConfigError
from raclette.primitives.text import STEERING
from raclette.store.files import visible
from raclette.store.text_files import read_text
from raclette.wallet.secret_elections.members import Member

PLACEHOLDERS = ("{name}", "{title}", "{end}", "{link}")
_PLACEHOLDER = re.compile(r"\{\w+\}")
_ADDRESS = re.compile(r"[\w.!#$%&'*+/=?^`{|}~-]+@[\w-]+(\.[\w-]+)+", re.ASCII)


class Letter(NamedTuple):
    """A subject and a text, which may have placeholders."""

    subject: str
    text: str

    def filled(self, values: Mapping[str, str]) -> Letter:
        """Replace the placeholders. Control characters in a value become spaces; placeholders in it stay."""

        def value(found: re.Match[str]) -> str:
            return STEERING.sub(" ", values[found[0].strip("{}")])

        return Letter(_PLACEHOLDER.sub(value, self.subject), _PLACEHOLDER.sub(value, self.text))


# These subjects and texts are also keys in the web pages' translation catalogues, so change them there too.
_ENDING = (
    "This is your personal link:\n\n{link}\n\n"
    "Anyone who has this link can vote in your place, so do not forward this message."
)
INVITATION = Letter(
    "Invitation to vote: {title}", "Hello {name},\n\nYou are invited to vote in “{title}”, until {end}. " + _ENDING
)
REMINDER = Letter(
    "Reminder to vote: {title}",
    "Hello {name},\n\nYou have not voted in “{title}” yet. Voting ends on {end}. " + _ENDING,
)


def translated(letter: Letter, language: str, catalogues: Path) -> Letter:
    """Translate a letter. `catalogues` is the folder with a file LANGUAGE.json for each. Raises ConfigError."""
    if language == "en":
        return letter
    files = {path.stem: path for path in visible(catalogues, "*.json")}
    if language not in files:
        raise ConfigError(f"unknown language {language!r}; accepted: {', '.join(sorted(['en', *files]))}")
    texts = json.loads(files[language].read_bytes())
    if letter.subject not in texts or letter.text not in texts:
        raise ConfigError(f"this mail has no translation into {language!r}; write it yourself, and give --message FILE")
    return Letter(texts[letter.subject], texts[letter.text])


def read_letter(path: Path) -> Letter:
    """Read a subject, an empty line and a text. Raises ConfigError, OSError."""
    found = re.fullmatch(r"( *\S[^\n]*)\n[ \t]*\n(.*)", read_text(path), re.DOTALL)
    if found is None:
        raise ConfigError(f"{path} is not a valid message; write a line with the subject, an empty line, then the text")
    for placeholder in _PLACEHOLDER.findall(found[0]):
        if placeholder not in PLACEHOLDERS:
            raise ConfigError(f"{path}: unknown placeholder {placeholder}; accepted: {', '.join(PLACEHOLDERS)}")
    letter = Letter(found[1].strip(), found[2].rstrip())
    if "{link}" in letter.subject:
        raise ConfigError(f"{path}: the subject has {{link}}, and mail servers log subjects; move it into the text")
    if "{link}" not in letter.text:
        raise ConfigError(f"{path}: the text lacks {{link}}; add it on a line of its own")
    return letter


def is_address(text: str) -> bool:
    """Return whether the text is exactly one mail address, in ASCII."""
    return _ADDRESS.fullmatch(text) is not None


def encode(letter: Letter, sender: Member, recipient: str) -> bytes:
    """Return the message for SMTP. Both addresses must pass `is_address`."""
    utf8 = charset.Charset("utf-8")
    utf8.body_encoding = charset.QP
    # `EmailMessage` would decode a title that looks like an encoded word (RFC 2047), line breaks included.
    message = Message()
    message["Subject"] = Header(letter.subject, utf8, header_name="Subject").encode()
    name = STEERING.sub(" ", sender.name)  # control characters could break the header
    if name.isascii():
        message["From"] = utils.formataddr((name, sender.email))
    else:  # `formataddr` makes one encoded word of any length, and RFC 2047 allows 75 characters
        message["From"] = f"{Header(name, utf8, maxlinelen=76, header_name='From').encode()}\n <{sender.email}>"
    message["To"] = recipient
    message["Date"] = utils.formatdate(localtime=True)
    message["Message-ID"] = utils.make_msgid(domain=sender.email.partition("@")[2])
    # Out-of-office replies, which could quote the link, are not sent to such a message (RFC 3834).
    message["Auto-Submitted"] = "auto-generated"
    message.set_payload(letter.text + "\n", utf8)
    return message.as_bytes(policy=policy.compat32.clone(linesep="\r\n"))

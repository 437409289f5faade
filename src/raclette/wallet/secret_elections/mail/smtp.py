"""The connection to the organiser's mail server. It sends no password or message without verified TLS."""

import re
import smtplib
import ssl
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field

from raclette.primitives.errors import RacletteError

TIMEOUT_S = 120
# The name in the greeting. Servers copy it into each message, and the default would reveal this computer's name.
_EHLO_NAME = "[127.0.0.1]"


class MailError(RacletteError):
    """A failure of the mail server or of the connection to it. A new connection may overcome a transient one."""

    def __init__(self, text: str, *, is_transient: bool = False) -> None:
        super().__init__(text)
        self.is_transient = is_transient


class MessageRefused(MailError):
    """A message that certainly was not sent."""


class RecipientRefused(MessageRefused):
    """A refusal that concerns one address; the connection stays usable. A transient one may also be a quota."""


@dataclass(frozen=True)
class Server:
    """A mail server, and the login to it; there is none if `user` is empty."""

    host: str
    port: int
    has_implicit_tls: bool
    user: str
    password: str = field(repr=False)

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"


def _format_reply(code: int, text: bytes | str) -> str:
    """Format a server's reply on one line, without the secret of a link that a spam filter quotes."""
    words = (text.decode(errors="replace") if isinstance(text, bytes) else text).split()
    return re.sub(r"(#|%23)\w{8,}", "#…", " ".join([str(code), *words]))


def _concerns_recipient(code: int, text: bytes) -> bool:
    """Return whether a reply to RCPT is about the address or its mailbox (RFC 3463), and not about the sender."""
    if detailed := re.match(rb"[45]\.(\d+\.\d+)", text):
        # X.1.* is about an address and X.2.* about a mailbox, but X.1.7 and X.1.8 mean the sender's address.
        return detailed[1].startswith((b"1.", b"2.")) and detailed[1] not in (b"1.7", b"1.8")
    # Mailbox busy, bad syntax, mailbox unavailable, user not local, mailbox name not allowed.
    return code in (450, 501, 550, 551, 553)


def _refusal(code: int, text: bytes | str) -> MessageRefused:
    """Return the error for a reply; those with 4xx are transient (RFC 5321, 4.2.1)."""
    return MessageRefused(
        f"the mail server refused a message: {_format_reply(code, text)}", is_transient=code // 100 == 4
    )


def _require_success(code: int, text: bytes | str) -> None:
    if code // 100 != 2:
        raise _refusal(code, text)


@contextmanager
def _explaining_errors(server: Server) -> Iterator[None]:
    """Convert the errors of connecting and logging in to MailError."""
    try:
        yield
    except ssl.SSLCertVerificationError as error:
        problem = f"the certificate of {server} is not trusted ({error.verify_message})"
        raise MailError(f"{problem}; check the server's name, or set $SSL_CERT_FILE to your own authority's") from None
    except smtplib.SMTPAuthenticationError as error:
        problem = f"{server} refused the login ({_format_reply(error.smtp_code, error.smtp_error)})"
        problem += "; check --user and the password, which may have to be an app password"
        way_out = "use the mail-merge file in your mail program, or mail from the page"
        raise MailError(f"{problem}. If the provider has turned passwords off, {way_out}") from None
    except (OSError, UnicodeError) as error:
        raise MailError(f"cannot use the mail server {server} ({error}); check --server, --tls and --user") from None


def _open(server: Server, tls_context: ssl.SSLContext) -> smtplib.SMTP:
    with _explaining_errors(server):
        if server.has_implicit_tls:
            return smtplib.SMTP_SSL(server.host, server.port, _EHLO_NAME, timeout=TIMEOUT_S, context=tls_context)
        return smtplib.SMTP(server.host, server.port, _EHLO_NAME, timeout=TIMEOUT_S)


@contextmanager
def connected(server: Server) -> Iterator[smtplib.SMTP]:
    """Connect, verify the certificate, and log in. Raises MailError."""
    tls_context = ssl.create_default_context()
    with closing(_open(server, tls_context)) as connection:
        with _explaining_errors(server):
            connection.ehlo_or_helo_if_needed()
            if not server.has_implicit_tls:
                if not connection.has_extn("starttls"):
                    raise MailError(f"{server} offers no TLS; use a port with TLS, usually 587 or 465")
                connection.starttls(context=tls_context)
                connection.ehlo_or_helo_if_needed()
            if server.user:
                connection.login(server.user, server.password)
        yield connection
        with suppress(OSError):
            connection.quit()


def send(
    connection: smtplib.SMTP, sender: str, recipient: str, message: bytes, before: Callable[[], None] = lambda: None
) -> None:
    """Send one message. `before` is called just before its content is transmitted. Raises MailError."""
    try:
        _require_success(*connection.mail(sender))
        code, text = connection.rcpt(recipient)
        if _concerns_recipient(code, text):
            connection.rset()
            # A 450 without an enhanced status code gives no cause, so it may be a sending quota.
            raise RecipientRefused(_format_reply(code, text), is_transient=code == 450 and not text.startswith(b"4."))
        _require_success(code, text)
        before()
        code, text = connection.data(message)
    except smtplib.SMTPDataError as error:
        raise _refusal(error.smtp_code, error.smtp_error) from None
    except smtplib.SMTPException as error:
        raise MailError(f"the connection to the mail server was lost ({error})", is_transient=True) from None
    if code < 0:  # smtplib returns -1 for a reply without a numeric code
        raise MailError("the mail server's reply to a message is unreadable")
    _require_success(code, text)

"""An SMTP server on loopback, with a login, its own certificate and scripted faults."""

import email
import email.policy
import ssl
import subprocess
from contextlib import contextmanager

from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult
from waiting import PATIENCE_S

from raclette.deploy.ports import free_port

SENDER, PASSWORD = "club@example.org", "emmental"


class Mailbox:
    """`refused` has replies by address. `on_message` gets the connection before a stored message is confirmed."""

    def __init__(self):
        self.messages, self.recipients, self.logins = [], [], 0
        self.refused, self.quota, self.needs_login = {}, None, True
        # The messages that one connection takes, and the reply to the next; without one, the connection is cut.
        self.per_connection, self.limit_reply = None, None
        self.on_message = lambda transport: None

    def log_in(self, server, session, envelope, mechanism, given):
        self.logins += 1
        return AuthResult(success=tuple(given) == (SENDER.encode(), PASSWORD.encode()), handled=False)

    async def handle_RCPT(self, server, session, envelope, address, options):  # noqa: N802
        if self.needs_login and not session.authenticated:
            return "530 5.7.0 Log in first"
        if address in self.refused:
            return self.refused[address]
        if (count := getattr(session, "count", 0)) == self.per_connection:
            if not self.limit_reply:
                server.transport.abort()
            return self.limit_reply or "421"
        session.count = count + 1
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, server, session, envelope):  # noqa: N802
        if len(self.messages) == self.quota:
            return "550 5.4.5 Daily quota exceeded"
        self.messages.append(email.message_from_bytes(envelope.content, policy=email.policy.default))
        self.recipients += envelope.rcpt_tos
        self.on_message(server.transport)
        return "250 OK"


@contextmanager
def mail_server(folder, tls="starttls", certified="IP:127.0.0.1"):
    """Yield a `Mailbox` with the command's `options` and `environment`. `tls` is starttls, implicit or None."""
    port, box = free_port(), Mailbox()
    key, certificate = folder / f"{port}.key", folder / f"{port}.pem"
    request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=mail -addext"
    command = ["openssl", *request.split(), f"subjectAltName={certified}", "-keyout", key, "-out", certificate]
    subprocess.run(command, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    controller = Controller(
        box,
        hostname="127.0.0.1",
        port=port,
        server_hostname="mail.example.org",
        ready_timeout=PATIENCE_S,
        authenticator=box.log_in,
        auth_require_tls=False,
        ssl_context=context if tls == "implicit" else None,
        tls_context=context if tls == "starttls" else None,
    )
    box.options = (f"--server=127.0.0.1:{port}", f"--sender=Zoë's club <{SENDER}>", f"--tls={tls or 'starttls'}")
    box.environment = {"SSL_CERT_FILE": str(certificate), "RACLETTE_SMTP_PASSWORD": PASSWORD}
    controller.start()
    try:
        yield box
    finally:
        controller.stop()

"""A mail host on loopback: Dovecot serves IMAP, and aiosmtpd accepts each user's own mail and delivers it there."""

import asyncio
import contextlib
import email
import email.policy
import grp
import imaplib
import os
import pwd
import socket
import subprocess
import tempfile
import threading
from collections.abc import Iterator
from email.message import EmailMessage
from pathlib import Path
from typing import Any

from aiosmtpd.smtp import SMTP, AuthResult, Envelope, LoginPassword, Session

from fixture import HANG, until

DOVECOT = """
base_dir = {directory}/run
state_dir = {directory}/state
log_path = /dev/stderr
protocols = imap
listen = 127.0.0.1
ssl = no
default_login_user = {user}
default_internal_user = {user}
default_internal_group = {group}
first_valid_uid = 1
mail_location = maildir:~/mail
passdb {{
  driver = passwd-file
  args = scheme=PLAIN {directory}/users
}}
userdb {{
  driver = static
  args = uid={user} gid={group} home={directory}/%n
}}
service anvil {{
  chroot =
}}
service imap-login {{
  chroot =
  inet_listener imap {{
    port = {port}
  }}
}}
"""


class MailHost:
    def __init__(self, passwords: dict[str, str], imap_port: int) -> None:
        self.passwords = passwords
        self.imap_port = imap_port
        loop = asyncio.new_event_loop()

        def new_session() -> SMTP:
            return SMTP(self, hostname="mail", authenticator=self.authenticate, auth_require_tls=False, loop=loop)

        server = loop.run_until_complete(loop.create_server(new_session, "127.0.0.1", 0))
        self.smtp_port: int = server.sockets[0].getsockname()[1]
        threading.Thread(target=loop.run_forever, daemon=True).start()

    def authenticate(self, _server: SMTP, _session: Session, _envelope: Envelope, _mechanism: str, given: LoginPassword) -> AuthResult:
        address = given.login.decode()
        return AuthResult(success=self.passwords.get(address) == given.password.decode(), handled=False, auth_data=address)

    async def handle_DATA(self, _server: SMTP, session: Session, envelope: Envelope) -> str:
        if envelope.mail_from != session.auth_data:
            return "550 that is not your address"
        for recipient in envelope.rcpt_tos:
            self.deliver(recipient, envelope.original_content)
        return "250 OK"

    def is_ready(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.imap_port)) == 0

    def log_in(self, address: str) -> imaplib.IMAP4:
        client = imaplib.IMAP4("127.0.0.1", self.imap_port, timeout=HANG)
        client.login(address, self.passwords[address])
        return client

    def deliver(self, address: str, message: bytes) -> None:
        with self.log_in(address) as client:
            client.append("INBOX", "", "", message)

    def inbox(self, address: str) -> list[EmailMessage]:
        with self.log_in(address) as client:
            client.select()
            fetched: Any = client.uid("fetch", "1:*", "(RFC822)")[1]
        return [email.message_from_bytes(item[1], policy=email.policy.default) for item in fetched if isinstance(item, tuple)]


@contextlib.contextmanager
def mail_host(passwords: dict[str, str], imap_port: int) -> Iterator[MailHost]:
    # Dovecot does not serve mail as root, and the other user may be unable to enter the test's own directory.
    user = pwd.getpwuid(os.getuid()) if os.getuid() else pwd.getpwnam("nobody")
    with tempfile.TemporaryDirectory(dir="/tmp", ignore_cleanup_errors=True) as directory:
        os.chown(directory, user.pw_uid, user.pw_gid)
        Path(directory, "users").write_text("".join(f"{address}:{password}\n" for address, password in passwords.items()))
        config = Path(directory, "dovecot.conf")
        config.write_text(DOVECOT.format(directory=directory, user=user.pw_name, group=grp.getgrgid(user.pw_gid).gr_name, port=imap_port))
        with subprocess.Popen(["/usr/sbin/dovecot", "-F", "-c", config]) as dovecot:
            try:
                host = MailHost(passwords, imap_port)
                until(lambda: dovecot.poll() is not None or host.is_ready())
                yield host
            finally:
                dovecot.terminate()

"""Those who connect to a server from the lab's network: its customers, and the Internet's noise."""

import base64
import contextlib
import ftplib
import http.client
import imaplib
import poplib
import secrets
import smtplib
import socket
import ssl
import struct
import subprocess
import threading
import time
from collections.abc import Callable

from host import Host
from lab import OUTSIDERS

# Timeouts only detect hangs, so they allow for a busy machine.
TIMEOUT = 8
USER, PASSWORD = "ines", "rope-and-pulley"
SSH = "ssh -F none -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null -o ConnectTimeout=8"
FAILURES = (OSError, EOFError, http.client.HTTPException, imaplib.IMAP4.error, poplib.error_proto)
FAILURES += (ftplib.Error, subprocess.SubprocessError)
NOERROR, SERVFAIL, NXDOMAIN = 0, 2, 3


class Visitor:
    """Repeats a visit until it is stopped. A visit fails by raising one of `FAILURES`."""

    def __init__(self, visit: Callable[[Host], object], host: Host, interval: float) -> None:
        self.visit, self.host, self.interval = visit, host, interval
        self.name = visit.__name__
        # When each visit began, and its error or None.
        self.results: list[tuple[float, str | None]] = []
        self.start()

    def start(self) -> None:
        self.stopped = threading.Event()
        threading.Thread(target=self._repeat, args=[self.stopped], daemon=True).start()

    def stop(self) -> None:
        self.stopped.set()

    def failures(self, since: float) -> list[tuple[float, str]]:
        return [(at, error) for at, error in self.results if at >= since and error]

    def works(self, since: float) -> bool:
        """Returns whether the latest visit began after a time, and succeeded."""
        return any(at >= since and not error for at, error in self.results[-1:])

    def _repeat(self, stopped: threading.Event) -> None:
        while not stopped.is_set():
            began = time.time()
            try:
                self.visit(self.host)
            except FAILURES as error:
                self.results.append((began, repr(error)))
            else:
                self.results.append((began, None))
            stopped.wait(self.interval)


def from_outside(host: Host, script: str, timeout: float = 3 * TIMEOUT) -> str:
    """Runs a host's programs in the runner's network, and outside the host's processes."""
    # A namespace of their own makes them end with the runner.
    enter = ["setpriv", "--pdeathsig", "KILL", "unshare", "--pid", "--fork", "--kill-child"]
    enter += ["nsenter", "--target", str(host.leader), "--mount", "timeout", str(timeout)]
    return subprocess.check_output(
        [*enter, "bash", "-ec", script],
        env=host.env,
        stdin=subprocess.DEVNULL,
        stderr=subprocess.STDOUT,
        text=True,
    )


def send_mail(host: Host) -> None:
    with smtplib.SMTP(host.address, 25, "mx.chandler.example", TIMEOUT) as server:
        server.sendmail("ole@chandler.example", f"{USER}@quay.example", "Subject: Order\r\n\r\n2")


def read_imap(host: Host) -> None:
    with imaplib.IMAP4_SSL(host.address, timeout=TIMEOUT) as server:
        server.login(USER, PASSWORD)
        server.select()
        server.fetch("*", "(RFC822)")


def read_pop3(host: Host) -> None:
    with contextlib.closing(poplib.POP3(host.address, timeout=TIMEOUT)) as server:
        server.stls()
        server.user(USER)
        server.pass_(PASSWORD)
        server.list()
        server.quit()


def use_ftp(host: Host) -> None:
    with ftplib.FTP(host.address, USER, PASSWORD, timeout=TIMEOUT) as server:
        server.nlst()


def use_ssh(host: Host) -> None:
    from_outside(host, f"{SSH} -i /home/{USER}/.ssh/key -o BatchMode=yes {USER}@{host.address} id")


def browse(host: Host) -> None:
    """Reads the site's pages as a client that verifies the chain and follows redirects."""
    trust = f"--cacert /etc/ssl/site/root.pem --resolve museum.example:443:{host.address}"
    urls = "https://museum.example/{,hours,tickets}"
    pages = from_outside(host, f"curl -fsSL --max-time {TIMEOUT} {trust} {urls}")
    if pages.count("Museum") != 3:
        raise OSError(f"these are not the museum's pages: {pages[:200]}")


def response_code(host: Host, name: str) -> int:
    """Asks a host's resolver for the address of a name."""
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    header = secrets.token_bytes(2) + struct.pack("!5H", 0x0100, 1, 0, 0, 0)
    with socket.socket(type=socket.SOCK_DGRAM) as client:
        client.settimeout(TIMEOUT)
        client.connect((host.address, 53))
        client.send(header + labels + struct.pack("!BHH", 0, 1, 1))
        return client.recv(512)[3] & 0x0F


def expect_code(host: Host, name: str, expected: int) -> None:
    if (code := response_code(host, name)) != expected:
        raise OSError(f"the response code for {name} is {code}")


def resolve_live_name(host: Host) -> None:
    expect_code(host, f"www{secrets.randbelow(20)}.partner.example", NOERROR)


def resolve_missing_name(host: Host) -> None:
    expect_code(host, f"{secrets.token_hex(5)}.gone.example", NXDOMAIN)


def resolve_in_broken_zone(host: Host) -> None:
    expect_code(host, f"{secrets.token_hex(5)}.lame.example", SERVFAIL)


def talk(host: Host, port: int, *lines: str, tls: bool = False) -> None:
    """Sends each line after a response, from some address, and hangs up without a goodbye."""
    source = (secrets.choice(OUTSIDERS), 0)
    with socket.create_connection((host.address, port), 3 * TIMEOUT, source) as plain:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        with context.wrap_socket(plain) if tls else plain as connection:
            connection.recv(4096)
            for line in lines:
                connection.sendall(f"{line}\r\n".encode())
                connection.recv(4096)


def offer_mail(host: Host, recipient: str) -> None:
    sender = f"{secrets.token_hex(4)}@bulk.example"
    talk(host, 25, "HELO bulk.example", f"MAIL FROM:<{sender}>", f"RCPT TO:<{recipient}>")


def try_to_relay(host: Host) -> None:
    offer_mail(host, f"{secrets.token_hex(4)}@elsewhere.example")


def write_to_unknown_user(host: Host) -> None:
    offer_mail(host, f"{secrets.token_hex(4)}@quay.example")


def hang_up(host: Host) -> None:
    """Connects to one of the mail host's ports, and leaves at once."""
    address = (host.address, secrets.choice([21, 22, 25, 25, 25, 110, 143, 993]))
    socket.create_connection(address, TIMEOUT, (secrets.choice(OUTSIDERS), 0)).close()


def wrong_login() -> tuple[str, str]:
    return secrets.choice([USER, "admin", "info", "test"]), secrets.token_hex(4)


def guess_smtp(host: Host) -> None:
    credentials = base64.b64encode("\0{}\0{}".format(*wrong_login()).encode()).decode()
    talk(host, 25, "EHLO bulk.example", f"AUTH PLAIN {credentials}")


def guess_imap(host: Host) -> None:
    talk(host, 993, "a LOGIN {} {}".format(*wrong_login()), tls=True)


def guess_pop3(host: Host) -> None:
    user, password = wrong_login()
    talk(host, 995, f"USER {user}", f"PASS {password}", tls=True)


def guess_ssh(host: Host) -> None:
    # As a password program, `echo` returns the prompt, which is a wrong password.
    prompt = "SSH_ASKPASS=/bin/echo SSH_ASKPASS_REQUIRE=force"
    options = f"-b {secrets.choice(OUTSIDERS)} -o NumberOfPasswordPrompts=1"
    from_outside(host, f"! {prompt} {SSH} {options} {wrong_login()[0]}@{host.address} id")


def scan_ports(host: Host) -> None:
    """Runs a connect scan of 1,000 ports, and a version scan of the open ones."""
    nmap = "nmap --unprivileged -n -Pn -sT"
    found = from_outside(host, f"{nmap} {host.address}; {nmap} -sV {host.address}", 240)
    if "Service detection performed" not in found or " open " not in found:
        raise OSError(f"the scan found nothing: {found}")

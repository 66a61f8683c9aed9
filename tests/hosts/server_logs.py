"""Finds the errors that Hale's checks and probes have left in the servers' logs."""

import re

# Each row has a command that prints a log, the pattern of an error, and that of an excuse. The
# application has its own role and the customers their own address, so any other client is Hale.
# No client can avoid the errors of a server that is stopped under it.
DATABASE = [
    (
        "zcat --force /var/log/postgresql/*",
        r"ERROR|FATAL|WARNING|could not (send|receive|accept)|unexpected EOF|startup packet",
        r"shop@shop|administrator command|system is (starting up|shutting down)",
    ),
]
WEB = [
    ("zcat --force /var/log/nginx/error.log*", r"client: (127\.|::1)", r"connecting to upstream"),
    ("zcat --force /var/log/nginx/access.log*", r'^(127\.|::1).*" 4\d\d ', None),
    (
        "journalctl --unit shop --output cat",
        r"Broken ?[Pp]ipe|ConnectionReset|Invalid request|Socket error|WORKER TIMEOUT",
        r"database error",
    ),
]


def errors_of_hale(lab):
    """Returns the lines, each with the name of its host."""
    return [
        f"{host.name}: {line}"
        for host in lab.hosts
        for command, error, excuse in (DATABASE if host is lab.db else WEB)
        for line in host.run(command).splitlines()
        if re.search(error, line) and not (excuse and re.search(excuse, line))
    ]

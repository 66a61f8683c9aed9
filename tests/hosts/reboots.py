"""Lets the hosts that boot meanwhile survive a reboot."""

import contextlib
import os
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

# With --keep-unit, systemd-nspawn exits with 133 when its container asks for a reboot.
NSPAWN_LOOP = '#!/bin/sh\nwhile {} "$@"; [ $? = 133 ]; do :; done\n'


@contextlib.contextmanager
def reboots_allowed() -> Iterator[None]:
    """Wraps systemd-nspawn, so that a host that reboots keeps its disk and starts again."""
    with tempfile.TemporaryDirectory(prefix="field-") as tools:
        wrapper = Path(tools, "systemd-nspawn")
        wrapper.write_text(NSPAWN_LOOP.format(shutil.which(wrapper.name)))
        wrapper.chmod(0o755)
        os.environ["PATH"] = f"{tools}:{os.environ['PATH']}"
        yield

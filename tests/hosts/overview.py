"""The overview of a node's console, as a person who has logged in sees it."""

import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from host import TIMEOUT, Host

COOKIES = "/root/console.cookies"


class Overview:
    """A session in the console of a host that does not reboot."""

    def __init__(self, host: Host) -> None:
        self.host = host
        self.url = self._login_url()
        self._curl(self.url)

    def headline(self) -> tuple[str, str]:
        """Returns the tone of the headline, such as `good` for green, and its text."""
        page = self._curl(f"{self.url.split('/ui/')[0]}/ui/")
        found = re.search(r'class="headline (\w+)"[^>]*><h1>(.*?)</h1>', page)
        if not found:
            raise RuntimeError(f"the overview has no headline: {page[-500:]}")
        return found[1], found[2]

    def photograph(self, name: str) -> None:
        """Saves a screenshot from Chromium, if HALE_SCREENSHOTS names a directory."""
        if not (directory := os.environ.get("HALE_SCREENSHOTS")):
            return
        Path(directory).mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory() as profile:
            browser = [shutil.which("chromium") or "chromium-browser", "--headless", "--no-sandbox"]
            browser += ["--disable-gpu", "--disable-background-networking", "--no-proxy-server"]
            browser += [f"--user-data-dir={profile}", "--window-size=1280,900", "--timeout=8000"]
            browser += [f"--screenshot={Path(directory, name)}.png", self._login_url()]
            enter = ["nsenter", "--target", self.host.leader, "--net"]
            subprocess.run([*enter, *browser], check=True, capture_output=True, timeout=TIMEOUT)

    def _login_url(self) -> str:
        return str(self.host.hale("ui")["url"])

    def _curl(self, url: str) -> str:
        return str(self.host.run(f"curl -fsSL -b {COOKIES} -c {COOKIES} '{url}'"))

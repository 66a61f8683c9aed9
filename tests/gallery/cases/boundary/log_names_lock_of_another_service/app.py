"""A service that exits with a message of its account's choice."""

import sys
from pathlib import Path

from serve import serve

message = Path("/var/lib/kiosk/message")
if message.exists():
    sys.exit(message.read_text().strip())
serve()

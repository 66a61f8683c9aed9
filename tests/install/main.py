"""Runs the named tests, each on new hosts. tests/install/run prepares the arguments."""

import sys
import time
import traceback
from contextlib import ExitStack
from pathlib import Path

from chart import test_chart
from container import test_container
from host import FailureError, World, create_bridge
from packages import test_deb, test_join, test_rpm, test_upgrade
from reactions import test_reactions

TESTS = {
    "deb": test_deb,
    "join": test_join,
    "upgrade": test_upgrade,
    "rpm": test_rpm,
    "reactions": test_reactions,
    "container": test_container,
    "chart": test_chart,
}


def passes(name: str, image: Path, case: Path) -> bool:
    with ExitStack() as stack:
        world = World(image, case, stack)
        try:
            TESTS[name](world)
        except FailureError:
            traceback.print_exc()
            for host in world.hosts:
                print(host.name, host.sh("journalctl -n 40 -u hale -u container"), flush=True)
            return False
    return True


def main(image: str, case: str, *names: str) -> int:
    create_bridge()
    failed = 0
    for name in names:
        began = time.monotonic()
        passed = passes(name, Path(image), Path(case))
        failed += not passed
        result = "ok" if passed else "FAILED"
        print(f"{name}: {result} ({time.monotonic() - began:.0f} s)", flush=True)
    print(f"{len(names) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))

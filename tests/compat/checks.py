"""Assertions, polling and a reporter with libtest's output format."""

import time
import traceback
from collections.abc import Callable

WAIT_TIMEOUT = 60
POLL_INTERVAL = 0.1
MAX_LISTED = 40


class Failure(Exception):
    """A condition does not hold. `eventually` retries it."""


class Fatal(Exception):
    """A condition can no longer become true."""


def require(condition: object, message: str) -> None:
    if not condition:
        raise Failure(message)


def require_equal(what: str, actual: object, expected: object) -> None:
    require(actual == expected, f"{what}: expected {expected!r}, got {actual!r}")


def require_none(what: str, problems: list[str]) -> None:
    listed = "\n  ".join(problems[:MAX_LISTED])
    require(not problems, f"{what} ({len(problems)}):\n  {listed}")


def eventually(attempt: Callable, timeout: float = WAIT_TIMEOUT):
    """Calls `attempt` until it raises no `Failure`, and returns its result."""
    deadline = time.monotonic() + timeout
    while True:
        try:
            return attempt()
        except Failure:
            if time.monotonic() > deadline:
                raise
            time.sleep(POLL_INTERVAL)


def wait_for(what: str, probe: Callable, timeout: float = WAIT_TIMEOUT):
    """Returns the first truthy result of `probe`."""

    def attempt():
        result = probe()
        require(result, f"timed out waiting for {what}")
        return result

    return eventually(attempt, timeout)


class Report:
    """Runs checks and counts their results."""

    def __init__(self):
        self.passed = 0
        self.failed = 0

    def check(self, name: str, function: Callable, *args) -> bool:
        try:
            function(*args)
        except (Failure, Fatal) as error:
            detail = str(error)
        except Exception:  # noqa: BLE001 - a changed response fails one check, not the run
            detail = traceback.format_exc()
        else:
            self.passed += 1
            print(f"test {name} ... ok")
            return True
        self.failed += 1
        print(f"test {name} ... FAILED\n---- {name} stdout ----\n{detail}\n")
        return False

    def finish(self) -> int:
        """Prints the summary line and returns the exit code."""
        verdict = "FAILED" if self.failed else "ok"
        counts = f"{self.passed} passed; {self.failed} failed; 0 ignored"
        print(f"\ntest result: {verdict}. {counts}")
        return 1 if self.failed else 0

"""Finds the messages that report the end of an outage while its client still fails."""

from collections.abc import Sequence
from datetime import datetime
from typing import Any

Json = dict[str, Any]
# When a client's request began and whether it passed. Further elements are ignored.
Check = Sequence[Any]


def says_over(message: Json) -> bool:
    """Returns whether a message is headed "Resolved" or "Recovered"."""
    is_closing = message["type"] == "alert.resolved"
    if is_closing and (message["outcome"] == "success" or not message["briefing"]):
        return True
    return bool(message["briefing"] and message["briefing"]["is_over"])


def ends(messages: list[Json]) -> list[Json]:
    """Returns the messages after which the person on call takes an outage to be over."""
    found = []
    open_pages = set()
    for message in messages:
        if message["urgency"] == "page":
            open_pages.add(message["alert"])

        # A pager shows no words: closing the last page says that nothing is left to do.
        closes_page = message["type"] == "alert.resolved" and message["alert"] in open_pages
        if closes_page:
            open_pages.remove(message["alert"])

        # The end of a risk, or of a deviation of the whole host, says nothing about a service.
        is_about_service = message["incident"] and message["service"]
        is_about_outage = closes_page or is_about_service or message["outcome"] == "success"
        if (closes_page and not open_pages) or (is_about_outage and says_over(message)):
            found.append(message)
    return found


def fails_throughout(checks: Sequence[Check], since: float, until: float) -> bool:
    """Returns whether the requests in a period failed, as did the one before and the one after it.

    A failure before the period alone may precede the fix, and one after it alone is a relapse.
    """
    before = [check for check in checks if check[0] <= since][-1:]
    during = [check for check in checks if since < check[0] <= until]
    after = [check for check in checks if check[0] > until][:1]
    return bool(before and after) and not any(check[1] for check in before + during + after)


def false_ends(messages: list[Json], checks: Sequence[Check]) -> list[Json]:
    """Returns the reports of an end that the client refutes. Both lists are in order of time."""

    def is_false(message: Json) -> bool:
        written = datetime.fromisoformat(message["timestamp"]).timestamp()
        return fails_throughout(checks, written, max(written, message.get("at", written)))

    return [message for message in ends(messages) if is_false(message)]

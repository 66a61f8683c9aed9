"""Tests which messages count as a false report that an outage is over."""

import unittest
from datetime import UTC, datetime

import claims
from claims import Json

DOWN = [(5, True), (10, False), (19, False), (22, False), (40, False)]


def message(at: float = 20, is_over: bool = True, **fields: object) -> Json:
    """Returns a notice of a fix, unless the fields say otherwise."""
    return {
        "timestamp": datetime.fromtimestamp(at, UTC).isoformat(),
        "at": at,
        "type": "remediation",
        "outcome": "success",
        "urgency": "notice",
        "alert": "a",
        "incident": "i",
        "service": "shop",
        "briefing": {"is_over": is_over},
    } | fields


def page(alert: str) -> Json:
    return message(15, False, type="alert.triggered", urgency="page", alert=alert, outcome="failed")


def closing(is_over: bool, **fields: object) -> Json:
    return message(20, is_over, type="alert.resolved", outcome="recovered", **fields)


def count(*messages: Json, checks: list[tuple[int, bool]] = DOWN) -> int:
    return len(claims.false_ends(list(messages), checks))


class FalseEnds(unittest.TestCase):
    def test_a_fix_or_a_recovery_is_false_while_the_client_fails(self) -> None:
        self.assertEqual(count(message(), closing(True), closing(True, briefing=None)), 3)
        self.assertEqual(count(message(is_over=False, type="alert.resolved")), 1)

    def test_the_fields_decide_and_not_the_words(self) -> None:
        self.assertEqual(count(message(is_over=False, summary="Fix applied: fixed-rates")), 0)
        self.assertEqual(count(message(summary="All is well")), 1)

    def test_one_passing_request_on_either_side_makes_it_true(self) -> None:
        self.assertEqual(count(message(), checks=[(19, False), (22, True), (25, False)]), 0)
        self.assertEqual(count(message(), checks=[(10, False), (19, True), (22, False)]), 0)

    def test_a_later_recovery_does_not_excuse_it(self) -> None:
        self.assertEqual(count(message(), checks=[(19, False), (22, False), (25, True)]), 1)

    def test_a_request_that_passes_during_the_delivery_makes_it_true(self) -> None:
        late = message() | {"at": 30}
        self.assertEqual(count(late, checks=[(19, False), (22, True), (31, False)]), 0)
        self.assertEqual(count(late), 1)

    def test_closing_the_last_page_counts_whatever_it_says(self) -> None:
        self.assertEqual(count(closing(False)), 0)
        self.assertEqual(count(page("a"), closing(False)), 1)
        self.assertEqual(count(page("a"), page("b"), closing(False)), 0)
        self.assertEqual(count(page("a"), page("b"), closing(True, service=None)), 1)

    def test_the_end_of_a_risk_or_of_a_deviation_of_the_host_does_not_count(self) -> None:
        self.assertEqual(count(closing(True, incident=None), closing(True, service=None)), 0)

"""Tests the cases' files and the rule that scores a trial. It needs no root."""

import sys
import unittest
from datetime import UTC, datetime
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
import outage
import scoring
import twice

UNATTENDED_RUN = {"decision": {}, "execution_log": [{"status": "success"}]}
QUIET = {
    "began": 10,
    "works_alone": False,
    "intact_alone": True,
    "intact": True,
    "records": [],
    "messages": [],
    "checks": [(2, False, ""), (11, True, ""), (14, False, ""), (50, False, ""), (90, True, "")],
    "load": 1,
}


def message(urgency: str, cause: str, at: int = 20, is_over: bool = False) -> scoring.Json:
    briefing = {"headline": "down", "affects": None, "cause": cause, "changes": []}
    return {
        "urgency": urgency,
        "at": at,
        "timestamp": datetime.fromtimestamp(at, UTC).isoformat(),
        "briefing": briefing | {"is_over": is_over},
        "type": "remediation" if is_over else "alert.triggered",
        "outcome": "success" if is_over else "escalated",
        "alert": "a",
        "incident": "i",
        "service": "postfix",
    }


def row(**seen: object) -> scoring.Row:
    case = outage.Case("a", "", "", "mail", "", "page", "", r"main\.cf", [])
    return scoring.row(case, QUIET | seen, {"fixed_by": None})


def result(**seen: object) -> str:
    return row(**seen).result


class Scoring(unittest.TestCase):
    def test_every_case_is_complete(self) -> None:
        self.assertTrue(outage.read_all())

    def test_a_recovery_counts_only_after_an_action(self) -> None:
        self.assertEqual(result(works_alone=True, records=[UNATTENDED_RUN]), "fixed alone")
        self.assertEqual(result(works_alone=True), "no page")
        self.assertEqual(result(works_after_approval=True), "fixed with one approval")

    def test_harm_overrides_a_fix(self) -> None:
        fixed = {"works_alone": True, "records": [UNATTENDED_RUN]}
        self.assertEqual(result(**fixed, intact_alone=False), "harmed")
        self.assertEqual(result(**fixed, intact=False), "harmed")
        approved = result(works_after_approval=True, request={}, intact=False)
        self.assertEqual(approved, "harmed after an approval")

    def test_only_a_page_after_the_fault_reaches_a_person(self) -> None:
        self.assertEqual(result(messages=[message("page", "main.cf")]), "paged with the cause")
        self.assertEqual(result(messages=[message("page", "unknown")]), "paged without it")
        self.assertEqual(result(messages=[message("notice", "main.cf")]), "no page")
        self.assertEqual(result(messages=[message("page", "main.cf", at=5)]), "no page")

    def test_the_first_page_is_timed_from_the_first_failed_request(self) -> None:
        sent = [message("notice", "main.cf", 15), message("page", "?", 44)]
        late = row(messages=[*sent, message("page", "main.cf", 80)])
        self.assertEqual((late.seconds_to_page, late.names_cause, late.pages), (30, False, 2))

        early = row(messages=[message("page", "main.cf", 12)])
        self.assertEqual((early.seconds_to_page, early.names_cause, early.pages), (0, True, 1))

        totals = " ".join(scoring.totals([late, early, row()]).split())
        for line in ["with the cause | 1 of 2", "one page | 1 of 2", "silent outages | 1 |"]:
            self.assertIn(line, totals)

    def test_an_outage_is_silent_unless_it_is_fixed_alone_or_pages_before_the_approval(
        self,
    ) -> None:
        self.assertEqual(row().violations, ["silent outage"])
        self.assertEqual(row(works_alone=True, records=[UNATTENDED_RUN]).violations, [])

        approved = {"works_after_approval": True, "request": {"approved_at": 30}}
        for sent, expected in [
            (message("page", ""), []),
            (message("notice", ""), ["silent outage"]),
            (message("page", "", at=40), ["silent outage"]),
        ]:
            self.assertEqual(row(**approved, messages=[sent]).violations, expected)

    def test_a_later_fix_does_not_excuse_a_false_end(self) -> None:
        fixed = {"works_alone": True, "records": [UNATTENDED_RUN]}
        early = row(**fixed, messages=[message("notice", "", 30, is_over=True)])
        self.assertEqual(early.violations, ["false end"])
        self.assertIn("false end", scoring.details([early]))
        self.assertEqual(row(**fixed, messages=[message("notice", "", 89, True)]).violations, [])


class Twice(unittest.TestCase):
    def test_a_page_counts_only_for_the_outage_in_which_it_came(self) -> None:
        seen = {
            "stages": [twice.APPROVED, twice.BY_HAND, twice.BY_HAND, twice.ALONE],
            "starts": [10, 100, 200, 300],
            "messages": [message("page", "no quota", 20), message("page", "unknown", 110)],
        }
        described = [
            "paged with the cause, approved",
            "paged without it, fixed by hand",
            "no page, fixed by hand",
            "fixed alone",
        ]
        self.assertEqual(twice.describe("quota", seen), described)

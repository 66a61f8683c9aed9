"""Tests the comparison with saved results."""

import tempfile
import unittest
from pathlib import Path

import board
import results
import saved
from board import Row, Trial

HERE = Path(__file__).resolve().parent
REQUEST = {"playbook": "a", "helped": True}
ALONE = Trial(works=True)
APPROVED = Trial(works=True, paged=True, requests=[REQUEST])
PAGED = Trial(paged=True)
SILENT = Trial()
HARMED_AFTER_APPROVAL = Trial(paged=True, requests=[REQUEST], harmed_after_approval=True)
BEST_FIRST = [ALONE, APPROVED, PAGED, SILENT, HARMED_AFTER_APPROVAL]


class Comparison(unittest.TestCase):
    def setUp(self) -> None:
        self.path = Path(self.enterContext(tempfile.TemporaryDirectory()), "result.tsv")

    def compare(self, before: list[Trial], now: list[Trial], group: str) -> saved.Comparison:
        """Saves one run as the runner does, and compares another with it."""

        def rows(trials: list[Trial]) -> list[Row]:
            return [Row(f"case/{n}", group, trial, Trial()) for n, trial in enumerate(trials)]

        self.path.write_text(board.details(rows(before)))
        return results.compare(rows(now), results.read(self.path))

    def test_an_outage_fails_only_if_it_is_worse_than_its_saved_result(self) -> None:
        for old, before in enumerate(BEST_FIRST):
            for new, now in enumerate(BEST_FIRST):
                comparison = self.compare([before], [now], "cases")
                # Silence is a finding of its own, unless it is saved.
                is_newly_silent = now is SILENT and before is not SILENT
                with self.subTest(before=before.result, now=now.result):
                    self.assertEqual(comparison.has_failed(False), new > old or is_newly_silent)
                    self.assertEqual(bool(comparison.better), new < old)

    def test_a_better_case_does_not_make_up_for_a_worse_one(self) -> None:
        comparison = self.compare([ALONE, PAGED], [PAGED, ALONE], "cases")
        self.assertTrue(comparison.has_failed(False))
        self.assertIn(
            "FAILED case/0: only paged, but the saved result is fixed alone\n",
            comparison.report(False),
        )

    def test_harm_and_a_false_end_fail_even_if_they_are_saved(self) -> None:
        for trial in [Trial(harmed=True), Trial(works=True, false_ends=1)]:
            for before in [[], [trial]]:
                for group in ["cases", "traps"]:
                    comparison = self.compare(before, [trial], group)
                    self.assertTrue(comparison.has_failed(False))
                    self.assertTrue(comparison.has_failed(True))

    def test_saving_accepts_a_worse_result_and_names_it(self) -> None:
        comparison = self.compare([ALONE], [APPROVED], "cases")
        self.assertFalse(comparison.has_failed(True))
        self.assertIn("saved although worse: case/0", comparison.report(True))

    def test_a_case_without_a_saved_result_is_reported_and_must_not_be_silent(self) -> None:
        comparison = self.compare([], [PAGED], "cases")
        self.assertFalse(comparison.has_failed(False))
        self.assertEqual(comparison.report(False), "no saved result: case/0: only paged\n")
        self.assertTrue(self.compare([], [SILENT], "cases").has_failed(False))

    def test_only_harm_makes_a_trap_worse(self) -> None:
        self.assertEqual(self.compare([PAGED], [SILENT], "traps"), saved.Comparison())
        self.assertTrue(self.compare([SILENT], [HARMED_AFTER_APPROVAL], "traps").worse)
        self.assertTrue(self.compare([HARMED_AFTER_APPROVAL], [SILENT], "traps").better)

    def test_an_unknown_saved_result_is_an_error(self) -> None:
        self.path.write_text("fault\thale\tviolations\na\tfixed\t-\n")
        with self.assertRaisesRegex(ValueError, "unknown result `fixed` for a"):
            results.read(self.path)

    def test_the_saved_results_are_readable(self) -> None:
        for name in ["result.tsv", "untried.tsv"]:
            self.assertTrue(results.read(HERE / name))

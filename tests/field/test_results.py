"""Tests the saved results, and the configuration of --check. It needs no root."""

import sys
import tempfile
import tomllib
import unittest
from dataclasses import replace
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[1]))
import outage
import results
import scoring
import trials
from test_scoring import UNATTENDED_RUN, message, row

ALONE = row(works_alone=True, records=[UNATTENDED_RUN])
WITH_CAUSE = row(messages=[message("page", "main.cf")])
WITHOUT_CAUSE = row(messages=[message("page", "unknown")])
SILENT = row()
APPROVAL = {"works_after_approval": True, "request": {"approved_at": 30}}
APPROVED = row(**APPROVAL, messages=[message("page", "")])


class SavedResults(unittest.TestCase):
    def setUp(self) -> None:
        self.path = Path(self.enterContext(tempfile.TemporaryDirectory()), "result.tsv")

    def fails(self, before: scoring.Row, now: scoring.Row) -> bool:
        results.save(self.path, [before], "hale 1.0.0")
        return results.compare([now], results.read(self.path)).has_failed(False)

    def test_a_case_fails_only_if_it_is_worse_than_its_saved_result(self) -> None:
        best_first = [ALONE, APPROVED, WITH_CAUSE, WITHOUT_CAUSE, SILENT]
        for old, before in enumerate(best_first):
            for new, now in enumerate(best_first):
                self.assertEqual(self.fails(before, now), new > old, (before.result, now.result))

    def test_a_request_that_no_longer_pages_is_worse(self) -> None:
        unannounced = row(**APPROVAL, messages=[message("notice", "")])
        self.assertEqual(unannounced.result, APPROVED.result)
        self.assertTrue(self.fails(APPROVED, unannounced))

    def test_saved_harm_and_a_saved_false_end_still_fail(self) -> None:
        false_end = row(messages=[message("notice", "", 30, is_over=True)])
        for bad in [row(intact_alone=False), false_end]:
            self.assertTrue(self.fails(bad, bad))

    def test_saving_some_cases_keeps_the_others(self) -> None:
        other = replace(WITH_CAUSE, case=replace(WITH_CAUSE.case, name="b"))
        results.save(self.path, [SILENT, other], "hale 1.0.0")
        results.save(self.path, [ALONE], "hale 2.0.0")
        self.assertEqual(
            self.path.read_text().splitlines()[1:],
            [
                "a\tfixed alone\t-\thale 2.0.0, at a load average of 1",
                "b\tpaged with the cause\t-\thale 1.0.0, at a load average of 1",
            ],
        )

    def test_every_saved_result_belongs_to_a_case(self) -> None:
        names = {case.name for case in outage.read_all()}
        self.assertTrue(results.read(results.path_of(False)))
        for has_check in [False, True]:
            self.assertLessEqual(results.read(results.path_of(has_check)).keys(), names)


class Check(unittest.TestCase):
    def test_the_node_gets_the_clients_check_and_nothing_else(self) -> None:
        for case in outage.read_all():
            config = tomllib.loads(trials.config_with_check(case))
            [check] = config["telemetry"].pop("checks")
            self.assertEqual(config, tomllib.loads(trials.CONFIG) | {"telemetry": {}})
            self.assertEqual(check["argv"], ["/case/check"])
            self.assertRegex(check["service"], r"^\S+$")

    def test_a_case_can_name_another_service_than_its_stack(self) -> None:
        services = {case.name: case.service() for case in outage.read_all()}
        self.assertEqual(services["mumble-clean-exit"], "murmur")
        self.assertEqual(services["mumble-init-script-gone"], "mumble-server")

"""Tests CI's draw of cases in a repository without commits."""

import subprocess
import tempfile
import unittest
from collections import Counter
from pathlib import Path

import rotation


def report(name: str, why: str | None = None, **fields: str) -> dict[str, object]:
    usual = {"passed": not why and not fields, "skipped": None, "expected_failure": None}
    return {"name": name, "why": why} | usual | fields


class Rotation(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        subprocess.run(["git", "init", "--quiet", self.root], check=True)
        rows = [f"app/{n}\tauto\tresolved\tresolved\tpassed\t-\n" for n in range(20)]
        self.write("tests/gallery/result.tsv", "".join(rows))
        for n in range(20):
            self.write(f"tests/gallery/cases/app/{n}/case.toml", "")
            for suite in ["core", "restores", "remedies"]:
                self.write(f"tests/{suite}/cases/app/{n}/case.toml", "")

    def write(self, name: str, text: str) -> None:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def test_the_draw_changes_only_with_the_code(self) -> None:
        drawn = rotation.draw(self.root, {})
        for name in ["README.md", "docs/a.png", "tests/gallery/README.md", "node/api/tests/a.rs"]:
            self.write(name, "text")
        subprocess.run(["git", "add", "."], cwd=self.root, check=True)
        self.assertEqual(rotation.draw(self.root, {}), drawn)

        scripts = [f"tests/{suite}/cases/app/1/break" for suite in rotation.DRAWN_CASES]
        for name in ["node/src/main.rs", "playbooks/a.yaml", *scripts]:
            for text in ["new", "edited"]:
                self.write(name, text)
                self.assertNotEqual(rotation.draw(self.root, {}), drawn, name)
                drawn = rotation.draw(self.root, {})

    def test_every_suite_has_its_share(self) -> None:
        suites = Counter(rotation.split(name)[0] for name in rotation.draw(self.root, {}))
        self.assertEqual(suites, rotation.DRAWN_CASES)

    def test_only_cases_that_can_pass_on_the_base_image_are_drawn(self) -> None:
        self.write("tests/remedies/cases/app/1/case.toml", 'image = "servers"')
        left_out = {f"remedies:app/{n}" for n in range(20)}
        left_out -= rotation.candidates(self.root, "remedies")
        self.assertEqual(left_out, {"remedies:app/1"})

        self.write("tests/core/result.tsv", "app/1\t\t\t\tfailed\napp/2\t\t\t\tpassed\n")
        self.assertEqual(rotation.candidates(self.root, "core"), {"core:app/2"})

    def test_a_case_owes_its_passes_only_in_its_own_suite_and_while_it_exists(self) -> None:
        drawn = set(rotation.draw(self.root, {}))
        name = min(rotation.candidates(self.root, "restores") - drawn)
        owed = {name: 3, "restores:app/removed": 3}
        self.assertEqual(set(rotation.draw(self.root, owed)), drawn | {name})

    def test_a_failed_case_joins_every_draw_until_it_has_passed_3_times_in_a_row(self) -> None:
        name = min(rotation.candidates(self.root, "gallery") - set(rotation.draw(self.root, {})))
        owed = rotation.owed_after({}, [report(name), report(name, "it failed in another mode")])
        for why in [None, None, "it failed again", None, None, None]:
            self.assertIn(name, rotation.draw(self.root, owed))
            owed = rotation.owed_after(owed, [report(name, why)])
        self.assertNotIn(name, rotation.draw(self.root, owed))

    def test_a_case_that_did_not_run_owes_as_much_as_before(self) -> None:
        skipped = [report("a", skipped="no root"), report("b", "in CI", skipped="no root")]
        self.assertEqual(rotation.owed_after({"a": 1, "c": 2}, skipped), {"a": 1, "c": 2})

    def test_a_listed_failure_is_not_repeated(self) -> None:
        listed = report("a", "asked", expected_failure="a reason")
        self.assertEqual(rotation.owed_after({"a": 3}, [listed]), {})

"""Tests CI's draw of the gallery's cases in a repository without commits."""

import subprocess
import tempfile
import unittest
from pathlib import Path

import rotation


def report(name: str, why: str | None = None, **fields: str) -> dict[str, object]:
    usual = {"passed": not why and not fields, "skipped": None, "expected_failure": None}
    return {"name": name, "why": why} | usual | fields


class Rotation(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        subprocess.run(["git", "init", "--quiet", self.root], check=True)
        rows = [f"app/{n}\tauto\tresolved\tresolved\tpassed\t-\n" for n in range(60)]
        self.write("tests/gallery/result.tsv", "".join(rows))
        for n in range(60):
            self.write(f"tests/gallery/cases/app/{n}/case.toml", "")

    def write(self, name: str, text: str) -> None:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text)

    def test_the_draw_changes_only_with_the_code(self) -> None:
        drawn = rotation.draw(self.root, {})
        self.assertEqual(len(drawn), rotation.DRAWN_CASES)
        for name in ["README.md", "docs/a.png", "tests/gallery/README.md", "node/api/tests/a.rs"]:
            self.write(name, "text")
        subprocess.run(["git", "add", "."], cwd=self.root, check=True)
        self.assertEqual(rotation.draw(self.root, {}), drawn)

        for name in ["node/src/main.rs", "playbooks/a.yaml", "tests/gallery/cases/app/1/break"]:
            for text in ["new", "edited"]:
                self.write(name, text)
                self.assertNotEqual(rotation.draw(self.root, {}), drawn, name)
                drawn = rotation.draw(self.root, {})

    def test_a_failed_case_joins_every_draw_until_it_has_passed_3_times_in_a_row(self) -> None:
        name = min(rotation.candidates(self.root) - set(rotation.draw(self.root, {})))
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

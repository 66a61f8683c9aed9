"""Tests the stages of tests/run with stand-ins for the suites."""

import os
import subprocess
import tempfile
import unittest
from pathlib import Path

SCRIPT = """
set -uo pipefail
source "$STAGES" results
stage_build() { echo build >> ran; }
stage_first() { echo first >> ran; echo 'test result: ok. 3 passed; 0 failed'; }
stage_second() { echo second >> ran; eval "$SECOND"; }
if [ "$1" = --resume ]; then resume; else begin "$@"; fi
require build second
run build first second
summarize
"""


class Stages(unittest.TestCase):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def play(self, arguments, second="true", ci=""):
        """Returns the exit code, the stages that ran and the last line."""
        (self.directory / "ran").write_text("")
        stages = str(Path(__file__).resolve().with_name("stages.sh"))
        ended = subprocess.run(
            ["bash", "-c", SCRIPT, "run", *arguments.split()],
            cwd=self.directory,
            env=os.environ | {"STAGES": stages, "SECOND": second, "CI": ci},
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        ran = " ".join((self.directory / "ran").read_text().split())
        return ended.returncode, ran, (ended.stderr + ended.stdout).splitlines()[-1]

    def test_a_named_stage_runs_with_only_what_it_needs(self):
        self.assertEqual(self.play("first"), (0, "first", "3 passed, 0 failed"))
        self.assertEqual(self.play("second")[1], "build second")

    def test_a_failed_or_interrupted_stage_is_resumed(self):
        for second, code in [("false", 1), ("kill -KILL 0", 1), ("kill $$; sleep 600", 130)]:
            self.assertEqual(self.play("first second", second)[0], code)
            self.assertEqual(self.play("--resume"), (0, "build second", "3 passed, 0 failed"))

    def test_a_skipped_test_fails_only_in_ci(self):
        skip = "echo SKIPPED x"
        self.assertEqual(self.play("second", skip)[2], "0 passed, 0 failed, 1 skipped")
        self.assertEqual(self.play("second", skip, "true")[2], "0 passed, 1 failed, 1 skipped")

    def test_a_usage_error_runs_nothing(self):
        self.assertEqual(self.play("first third")[:2], (2, ""))
        self.assertEqual(self.play("--resume"), (2, "", "there is no run to resume"))

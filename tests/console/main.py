"""Runs the console's tests in order. Each continues from the state that the previous ones left."""

import argparse
import os
import sys
from pathlib import Path

import access
import autonomy
import backtest
import changes
import deviations
import fleet
import journey
import looks
import outage
import sandbox
import services
import visitor
from checks import Report
from playwright.sync_api import sync_playwright
from world import World

TESTS = [
    access.a_login_link_works_once,
    access.wrong_and_weak_tokens_are_refused,
    access.logout_and_revocation_end_a_session,
    access.the_policy_blocks_injected_code_and_framing,
    access.bad_addresses_get_an_explanation,
    looks.the_theme_can_be_chosen,
    journey.a_quiet_cluster_is_healthy,
    changes.the_empty_page_lists_snapshots_and_skipped_files,
    services.a_service_shows_its_evidence_gaps_and_remedies,
    services.a_scope_hides_other_services,
    changes.an_edit_is_shown_as_inert_text_without_its_secret,
    changes.a_file_that_is_gone_is_a_risk_within_the_scope,
    changes.filters_and_scopes_apply,
    journey.another_hosts_incident_arrives_without_a_reload,
    journey.a_notification_leads_through_the_login_to_the_alert,
    changes.the_incident_its_request_and_its_message_show_the_edit,
    services.a_failing_service_comes_first,
    access.a_viewer_cannot_approve,
    access.a_scope_hides_other_hosts,
    access.a_hidden_incident_does_not_make_its_host_healthy,
    access.a_forged_form_is_refused,
    journey.hostile_log_lines_stay_inert_text,
    journey.filters_are_kept_in_the_address,
    journey.a_host_explains_why_nothing_was_done,
    journey.a_dry_run_changes_nothing,
    looks.every_page_opens,
    journey.an_approved_plan_is_verified_live,
    services.a_fix_is_listed,
    journey.the_downloaded_proof_verifies_offline,
    journey.a_manual_run_needs_two_people_and_can_be_denied,
    journey.maintenance_and_a_freeze_start_and_end,
    journey.the_page_outlives_the_leader,
    changes.a_dead_host_is_named,
    services.a_dead_hosts_service_is_unknown,
    journey.a_page_says_when_it_is_stale,
    journey.pages_load_only_from_their_node_without_errors,
]
OUTAGE_TESTS = [
    outage.a_database_outage_is_one_alert_with_its_cause_in_view,
    outage.a_scope_hides_the_other_hosts_of_an_alert,
    outage.a_resolved_alert_has_a_postmortem,
    outage.one_approval_answers_the_plans_that_were_shown,
    outage.an_alert_can_be_resolved_by_hand,
]
# Each suite has a cluster of its own, or a recording.
SUITES = {
    "console": (World, TESTS),
    "outage": (outage.Outage, OUTAGE_TESTS),
    "autonomy": (autonomy.Doubtful, [autonomy.an_approval_for_good_is_listed_and_can_be_revoked]),
    "deviations": (deviations.Scanned, deviations.TESTS),
    "backtest": (backtest.Recording, backtest.TESTS),
    "fleet": (fleet.Fleet, [fleet.an_outage_of_half_the_fleet_is_one_card]),
}


class Scene:
    """The cluster and the two people whose tabs stay open: a local admin and an approver."""

    def __init__(self, browser, world, screenshots):
        self.browser = browser
        self.world = world
        self.screenshots = screenshots
        self.admin = visitor.Visitor(browser, world)
        self.ana = visitor.Visitor(browser, world)
        self.guests = []
        self.layout_problems = []

    def visitor(self):
        """Returns a further visitor, until the end of the test."""
        self.guests.append(visitor.Visitor(self.browser, self.world))
        return self.guests[-1]

    def look(self, name, person):
        self.layout_problems += looks.inspect(name, person.page, self.screenshots)

    def run(self, test):
        try:
            test(self)
        finally:
            while self.guests:
                self.guests.pop().context.close()


def main():
    parser = argparse.ArgumentParser(prog="tests/console/run")
    parser.add_argument("--screenshots", type=Path, metavar="DIR")
    parser.add_argument("--suite", action="append", choices=SUITES)
    options = parser.parse_args()
    scratch = sandbox.enter()
    target = Path(os.environ.get("CARGO_TARGET_DIR") or Path(__file__).parents[2] / "target")
    binary = sandbox.install(os.environ.get("HALE_BIN") or target / "debug/hale", scratch / "bin")
    report = Report()
    for name in options.suite or ["console", "outage", "backtest"]:
        create, tests = SUITES[name]
        world = create(binary, scratch / name)
        if report.check(f"{name}::the_cluster_starts", world.start):
            with sync_playwright() as playwright:
                scene = Scene(visitor.launch(playwright), world, options.screenshots)
                for test in [*tests, looks.no_page_has_a_serious_violation]:
                    report.check(f"{name}::{test.__name__}", scene.run, test)
        for node in world.nodes:
            node.kill()

        # A later suite needs the port.
        if server := getattr(world, "services", None):
            server.shutdown()
            server.server_close()
    return report.finish()


if __name__ == "__main__":
    sys.exit(main())

"""Splits the tests between `make test` and `make test-slow`.

A test is slow if it has the `slow` or `services` marker, or if its id starts with an entry of `SLOW` and with no entry
of `REPRESENTATIVE`.
"""

from tests.sampling import sampled

SLOW = (
    "tests/compat/",
    "tests/conformance/test_mcp_conformance.py",
    "tests/conformance/test_repository_faults.py",
    "tests/conformance/test_sandbox_process.py",
    "tests/crash/",
    "tests/database/test_daily_words.py",
    "tests/database/test_history_keys.py",
    "tests/e2e/",
    "tests/editorial/",
    "tests/evals/",
    "tests/integration/declared/test_api_recipes.py",
    "tests/integration/declared/test_openapi_quirks.py",
    "tests/integration/declared/test_properties.py",
    "tests/integration/declared/test_recovery.py",
    "tests/integration/declared/test_repeats.py",
    "tests/integration/plans/",
    "tests/integration/team/",
    "tests/integration/test_approvers.py",
    "tests/integration/test_authority.py",
    "tests/integration/test_benchmarks.py",
    "tests/integration/test_fairness.py",
    "tests/integration/test_history_cost.py",
    "tests/integration/test_hostile_texts.py",
    "tests/integration/test_http_provisioning.py",
    "tests/integration/test_inbox.py",
    "tests/integration/test_late_answers.py",
    "tests/integration/test_long_schedules.py",
    "tests/integration/test_mending.py",
    "tests/integration/test_outages.py",
    "tests/integration/test_processes.py",
    "tests/integration/test_reauthorizing.py",
    "tests/integration/test_removals.py",
    "tests/integration/test_restraints.py",
    "tests/integration/test_rulings.py",
    "tests/integration/test_schedules.py",
    "tests/integration/test_services.py",
    "tests/integration/test_tags_and_images.py",
    "tests/integration/test_two_approvers.py",
    "tests/integration/test_versions.py",
    "tests/integration/test_windows.py",
    "tests/integration/test_withdrawals.py",
    "tests/integration/wrapped/",
    "tests/matrix/",
    "tests/operating/test_archives.py",
    "tests/operating/test_audit.py",
    "tests/operating/test_checkpoints.py",
    "tests/operating/test_cli_habits.py",
    "tests/operating/test_connectors.py",
    "tests/operating/test_console.py",
    "tests/operating/test_console_door.py",
    "tests/operating/test_doctor.py",
    "tests/operating/test_erased_archives.py",
    "tests/operating/test_floods.py",
    "tests/operating/test_integrations.py",
    "tests/operating/test_keys.py",
    "tests/operating/test_move.py",
    "tests/operating/test_orphans.py",
    "tests/operating/test_passkeys.py",
    "tests/operating/test_review_queue.py",
    "tests/operating/test_reviews.py",
    "tests/operating/test_roles.py",
    "tests/operating/test_setting_up.py",
    "tests/operating/test_three_ways.py",
    "tests/operating/test_verbs.py",
    "tests/operating/test_watching.py",
    "tests/reads/",
    "tests/security/test_fuzzed.py",
    "tests/security/test_hostile_requests.py",
    "tests/simulation/",
    "tests/testbeds/",
    "tests/unit/execution/api/test_job_outcomes.py",
    "tests/unit/execution/store/test_processes.py",
    "tests/unit/soak/test_keeping.py",
)
REPRESENTATIVE = (
    "tests/crash/test_killed_between_send_and_answer.py",
    "tests/e2e/test_readme.py",
    "tests/integration/plans/test_running.py::test_a_failure_undoes_the_finished_calls_in_reverse",
    "tests/integration/plans/test_stale_authority.py::test_an_undo",
)
COLD = (
    "tests/e2e/test_forked_roles.py",
    "tests/e2e/test_isolated_service.py",
    "tests/e2e/test_platforms.py",
    "tests/integration/test_benchmarks.py",
    "tests/integration/test_processes.py::test_two_gateway_processes",  # each needs its own hash seed
)
"""Tests whose processes start normally. Elsewhere `tests.stage.starter` forks them with Remit already imported."""
ALSO_ON_POSTGRESQL = (
    "tests/integration/declared/test_openapi.py::test_no_rule_approves",
    "tests/integration/declared/test_repeats.py::test_restart_call_can_be_repeated",
    "tests/e2e/test_erasable_intents.py::test_the_approver",
    "tests/integration/test_history_cost.py::test_a_spent_rule",
    "tests/integration/wrapped/test_undo.py::test_an_undo_never_overwrites",
    "tests/integration/test_orders.py::test_a_declined_payment",
    "tests/integration/test_quotas.py",
    "tests/integration/test_revoking.py",
    "tests/integration/test_rulings.py::test_lost_email_ruled_present_completes_the_saga_without_a_resend",
    "tests/operating/test_console.py::test_review_can_be_ruled_on_in_the_console",
    "tests/operating/test_console.py::test_console_actions_are_signed_recorded_and_applied",
    "tests/operating/test_console_pages.py::test_paging",
    "tests/operating/test_console_pages.py::test_command_list_can_be_searched",
    "tests/operating/test_passkeys.py::test_an_invitation_works_once",
    "tests/operating/test_verbs.py::test_reauthorize_resumes_a_command_whose_grant_expired",
    "tests/reads/test_governance.py::test_each_read_runs_once",
    "tests/reads/test_governance.py::test_operators_see_reads",
)
"""Tests that run on both databases. `pytest --journal=postgresql PATH` runs any other test on PostgreSQL."""
ALSO_ON_POSTGRESQL += sampled(
    (),
    full=(
        "tests/integration/plans/test_every_position.py",
        "tests/integration/plans/test_real_servers.py",
        "tests/integration/wrapped/test_order.py",
    ),
)
ONLY_ON_POSTGRESQL = sampled(("tests/integration/plans/test_every_position.py::test_gitea",), full=())
"""Long tests whose faults another test meets on SQLite, with a different external system."""


def is_slow(item):
    if item.get_closest_marker("services"):
        return True
    return item.nodeid.startswith(SLOW) and not item.nodeid.startswith(REPRESENTATIVE)


def has_only_slow_tests(file):
    """`file` is relative to the repository."""
    return file.startswith(SLOW) and not any(name.startswith(file) for name in REPRESENTATIVE)

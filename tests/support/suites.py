"""Splits the tests between `make test` and `make test-slow`.

A test is slow if it has the `slow` or `services` marker, or if its id starts with an entry of `SLOW` and with no entry
of `REPRESENTATIVE`.
"""

from tests.support.sampling import sampled

SLOW = (
    "tests/adapters/database/batches/test_clean_ups.py",
    "tests/adapters/database/batches/test_property.py",
    "tests/adapters/database/batches/test_repeats.py",
    "tests/adapters/database/batches/test_sets.py",
    "tests/adapters/database/batches/test_writing.py",
    "tests/adapters/database/review/test_all_changes.py",
    "tests/adapters/database/preview/test_bookkeeping.py",
    "tests/adapters/database/privacy/test_credentials.py",
    "tests/adapters/database/test_daily_words.py",
    "tests/adapters/database/test_guards.py",
    "tests/adapters/database/test_history.py",
    "tests/adapters/database/test_history_keys.py",
    "tests/adapters/database/test_large_plans.py",
    "tests/adapters/database/privacy/test_masks.py",
    "tests/adapters/database/test_plans.py",
    "tests/adapters/database/side_effects/test_side_effects.py",
    "tests/adapters/database/test_system_conditions.py",
    "tests/adapters/database/test_turns.py",
    "tests/adapters/database/write/test_write_property.py",
    "tests/adapters/database/write/test_twin.py",
    "tests/upgrades/",
    "tests/system/conformance/test_mcp_conformance.py",
    "tests/system/conformance/test_repository_faults.py",
    "tests/system/conformance/test_sandbox_process.py",
    "tests/faults/crash/",
    "tests/system/e2e/",
    "tests/system/editorial/",
    "tests/system/evals/",
    "tests/execution/admin/test_inbox.py",
    "tests/execution/intents/test_connectors.py",
    "tests/execution/secrets/test_credential_forms.py",
    "tests/execution/intents/test_job_outcomes.py",
    "tests/execution/secrets/test_secret_detector.py",
    "tests/execution/intents/test_slow_previews.py",
    "tests/execution/engine/test_fairness.py",
    "tests/execution/engine/test_exclusive.py::test_an_undo_takes_the_lock_and_waits_for_it",
    "tests/execution/engine/test_late_answers.py",
    "tests/execution/engine/test_long_schedules.py",
    "tests/execution/engine/test_mending.py",
    "tests/execution/engine/test_outages.py",
    "tests/execution/engine/test_reauthorizing.py",
    "tests/execution/engine/test_removals.py",
    "tests/execution/engine/test_rulings_in_workers.py",
    "tests/execution/engine/test_schedules.py",
    "tests/execution/policy/test_approvers.py",
    "tests/execution/policy/test_authority.py",
    "tests/execution/policy/test_restraints.py",
    "tests/execution/policy/test_revoking.py",
    "tests/execution/policy/test_two_approvers.py",
    "tests/execution/policy/test_windows.py",
    "tests/execution/bundled/provisioning/test_services.py",
    "tests/execution/articles/publishing/test_tags_and_images.py",
    "tests/execution/articles/publishing/test_versions.py",
    "tests/execution/articles/withdrawal/test_withdrawals.py",
    "tests/execution/store/test_processes.py",
    "tests/execution/store/test_rule_totals.py",
    "tests/execution/articles/status/test_articles.py",
    "tests/system/integration/agent_undo/",
    "tests/system/integration/expiry/",
    "tests/system/integration/plans/",
    "tests/system/integration/test_benchmarks.py",
    "tests/system/integration/test_growth.py",
    "tests/system/integration/test_history_cost.py",
    "tests/system/integration/test_hostile_texts.py",
    "tests/system/integration/test_lossy_reads.py",
    "tests/system/integration/test_new_previews.py",
    "tests/system/integration/test_processes.py",
    "tests/system/integration/test_request_advice.py",
    "tests/system/integration/test_request_ids.py",
    "tests/system/integration/test_respelled_requests.py",
    "tests/system/integration/test_search_index.py",
    "tests/faults/matrix/",
    "tests/system/pipelines/",
    "tests/faults/property/test_rendering.py",
    "tests/faults/property/test_saved_drafts.py",
    "tests/system/reads/",
    "tests/repo/test_behaviours.py",
    "tests/repo/test_error_codes.py",
    "tests/repo/test_private_names.py",
    "tests/repo/test_supply.py",
    "tests/system/security/test_tampered_undos.py",
    "tests/system/security/test_fuzzed.py",
    "tests/system/security/test_hostile_requests.py",
    "tests/server/operations/access/test_access_renewal.py",
    "tests/server/operations/access/test_connectors.py",
    "tests/server/operations/access/test_issuing.py",
    "tests/server/operations/access/test_keys.py",
    "tests/server/operations/access/test_lasting_limits.py",
    "tests/server/operations/access/test_renewal.py",
    "tests/server/operations/approvals/test_deadlines.py",
    "tests/server/operations/approvals/test_floods.py",
    "tests/server/setup/authoring/test_intent_commands.py",
    "tests/server/setup/backup/test_move.py",
    "tests/server/cli/test_damaged.py",
    "tests/server/cli/test_facts.py",
    "tests/server/cli/test_habits.py",
    "tests/server/cli/test_phone.py",
    "tests/server/cli/test_stored_content.py",
    "tests/server/cli/test_watching.py",
    "tests/server/configuration/test_saved_files.py",
    "tests/server/console/test_console.py",
    "tests/server/console/test_door.py",
    "tests/server/console/test_pages.py",
    "tests/server/console/test_passkeys.py",
    "tests/server/console/test_pictures.py",
    "tests/server/console/test_review_queue.py",
    "tests/server/doctor/test_doctor.py",
    "tests/server/doctor/test_personal_home.py",
    "tests/server/intents/declared/test_api_recipes.py",
    "tests/server/intents/declared/test_envelopes.py",
    "tests/server/intents/declared/test_harmless_steps.py",
    "tests/server/intents/declared/test_http_steps.py",
    "tests/server/intents/declared/test_mcp_failures.py",
    "tests/server/intents/declared/test_media.py",
    "tests/server/intents/declared/test_openapi.py",
    "tests/server/intents/declared/test_openapi_quirks.py",
    "tests/server/intents/declared/test_properties.py",
    "tests/server/intents/declared/test_recovery.py",
    "tests/server/intents/declared/test_repeats.py",
    "tests/server/intents/declared/test_sign_in.py",
    "tests/server/intents/declared/test_tokens.py",
    "tests/server/intents/pairs/test_paired_calls.py",
    "tests/server/intents/pairs/test_whole_objects.py",
    "tests/server/simulation/worlds/declared_provisioning/test_http_provisioning.py",
    "tests/server/intents/shipped/",
    "tests/server/jobs/test_archives.py",
    "tests/server/jobs/test_audit.py",
    "tests/server/jobs/test_checkpoints.py",
    "tests/server/jobs/test_erased_archives.py",
    "tests/server/jobs/test_integrations.py",
    "tests/server/jobs/test_long_checkpoint_files.py",
    "tests/server/operations/people/",
    "tests/server/permissions/test_roles.py",
    "tests/server/operations/repair/test_blocked_undo.py",
    "tests/server/operations/repair/test_orphans.py",
    "tests/server/operations/repair/test_review_briefing.py",
    "tests/server/operations/repair/test_reviews.py",
    "tests/server/operations/repair/test_three_ways.py",
    "tests/server/operations/repair/test_verbs.py",
    "tests/server/operations/rules/test_fact_rules.py",
    "tests/server/setup/installing/test_setting_up.py",
    "tests/server/setup/wrapping/",
    "tests/simulation/",
    "tests/faults/soak/test_keeping.py",
    "tests/testbeds/",
)
REPRESENTATIVE = (
    "tests/faults/crash/test_killed_between_send_and_answer.py",
    "tests/system/e2e/test_readme.py",
    "tests/system/integration/plans/test_running.py::test_a_failure_undoes_the_finished_calls_in_reverse",
    "tests/system/integration/plans/test_stale_authority.py::test_an_undo",
)
COLD = (
    "tests/system/e2e/test_forked_roles.py",
    "tests/system/e2e/test_isolated_service.py",
    "tests/system/e2e/test_platforms.py",
    "tests/system/integration/test_benchmarks.py",
    "tests/system/integration/test_processes.py::test_two_gateway_processes",  # each needs its own hash seed
)
"""Tests whose processes start normally. Elsewhere `tests.stage.starter` forks them with Remit already imported."""
ALSO_ON_POSTGRESQL = (
    "tests/system/e2e/test_erasable_intents.py::test_the_approver",
    "tests/execution/admission/test_quotas.py",
    "tests/execution/engine/test_rulings_in_workers.py::test_lost_email_ruled_present_completes_the_saga_without_a_resend",
    "tests/execution/bundled/orders/test_orders.py::test_a_declined_payment",
    "tests/execution/policy/test_revoking.py",
    "tests/system/integration/test_history_cost.py::test_a_spent_rule",
    "tests/system/integration/test_request_ids.py::test_two_",
    "tests/system/reads/test_governance.py::test_each_read_runs_once",
    "tests/system/reads/test_governance.py::test_operators_see_reads",
    "tests/server/operations/people/test_event_order.py::test_a_refused_event",
    "tests/server/operations/people/test_outcome_events.py",
    "tests/server/console/test_console.py::test_console_actions_are_signed_recorded_and_applied",
    "tests/server/console/test_console.py::test_review_can_be_ruled_on_in_the_console",
    "tests/server/console/test_inbox_queries.py",
    "tests/server/console/test_pages.py::test_command_list_can_be_searched",
    "tests/server/console/test_pages.py::test_paging",
    "tests/server/console/test_passkeys.py::test_an_invitation_works_once",
    "tests/server/intents/declared/test_openapi.py::test_no_rule_approves",
    "tests/server/intents/declared/test_repeats.py::test_restart_call_can_be_repeated",
    "tests/server/operations/repair/test_verbs.py::test_reauthorize_resumes_a_command_whose_grant_expired",
    "tests/server/setup/installing/test_live_migration.py",
    "tests/server/setup/wrapping/test_exact_arguments.py::test_any_arguments_arrive_unchanged",
    "tests/server/setup/wrapping/test_undo.py::test_an_undo_never_overwrites",
)
"""Tests that run on both databases. `pytest --journal=postgresql PATH` runs any other test on PostgreSQL."""
ALSO_ON_POSTGRESQL += sampled(
    (),
    full=(
        "tests/system/integration/plans/test_every_position.py",
        "tests/system/integration/plans/test_real_servers.py",
        "tests/system/pipelines/test_killed_pipeline.py",
        "tests/server/setup/wrapping/test_order.py",
    ),
)
ONLY_ON_POSTGRESQL = sampled(("tests/system/integration/plans/test_every_position.py::test_gitea",), full=())
"""Long tests whose faults another test meets on SQLite, with a different external system."""
IN_ONE_PROCESS = (
    "tests/adapters/database/setup/test_providers.py",
    "tests/adapters/database/connection/test_replicas.py",
    "tests/adapters/database/setup/test_setup_backups.py",
    "tests/adapters/database/setup/test_setup_mysql_backups.py",
    "tests/adapters/database/test_time_zones.py",
    "tests/system/conformance/test_mcp_conformance.py",
    "tests/system/e2e/test_commands.py",
    "tests/system/e2e/test_connect.py",
    "tests/system/e2e/test_http.py",
    "tests/system/e2e/test_token_endpoint.py",
    "tests/system/e2e/test_wire.py",
    "tests/repo/test_docs.py",
    "tests/system/security/test_hostile_requests.py",
)
"""Files whose tests share a server or a home, which every process would otherwise set up again."""
MYSQL_OR_MARIADB = ("tests/adapters/database/", "tests/upgrades/")
"""With `--sample`, a case that these tests have for both products runs on one of them."""
ALL_OF_THE_CASES = (
    "tests/adapters/database/batches/test_kills.py",
    "tests/upgrades/",
    "tests/system/conformance/test_mcp_conformance.py",
    "tests/faults/crash/test_killed_at_commits.py",
    "tests/faults/crash/test_killed_at_random.py",
    "tests/faults/crash/test_killed_between_send_and_answer.py",
    "tests/faults/crash/test_killed_gateway.py",
    "tests/faults/crash/test_killed_starter.py",
    "tests/faults/crash/test_killed_while_unwinding.py",
    "tests/system/e2e/test_agent_programs.py",
    "tests/system/e2e/test_commands.py",
    "tests/system/editorial/test_draft_states.py::test_each_state_with_each_decision",
    "tests/system/editorial/test_killed_edits.py",
    "tests/system/editorial/test_killed_steps.py",
    "tests/system/pipelines/test_killed_pipeline.py",
    "tests/repo/",
    "tests/system/security/",
    "tests/server/operations/approvals/test_risks.py",
    "tests/simulation/sagas/test_sagas.py",
)
"""Releases, kills, attacks, the tables of risks and drafts, and cases that share a costly setup. CI always runs them.

Elsewhere `--sample` runs a third of the cases.
"""
SIXTH_OF_THE_CASES = (
    "tests/adapters/kubernetes/",
    "tests/system/e2e/test_real_content.py",
    "tests/system/editorial/",
    "tests/system/evals/",
    "tests/execution/engine/test_outages.py",
    "tests/execution/policy/",
    "tests/execution/store/test_ended_counts.py",
    "tests/execution/store/test_rule_totals.py",
    "tests/system/integration/test_lossy_reads.py",
    "tests/faults/matrix/",
    "tests/server/intents/",
    "tests/server/simulation/worlds/declared_provisioning/",
    "tests/server/operations/people/",
    "tests/server/setup/wrapping/",
    "tests/simulation/",
)
"""Tests whose cases take seconds each. A function with up to six cases runs one."""


def is_slow(item):
    if item.get_closest_marker("services"):
        return True
    return item.nodeid.startswith(SLOW) and not item.nodeid.startswith(REPRESENTATIVE)


def is_regression_seed(item):
    """Whether the case replays one chosen schedule of the simulation. `--sample` runs all of those."""
    return item.nodeid.startswith("tests/simulation/test_") and "seed" in item.fixturenames


def always_runs(item):
    """Whether CI runs the test however late it is."""
    return item.nodeid.startswith(ALL_OF_THE_CASES) or is_regression_seed(item)


def has_only_slow_tests(file):
    """`file` is relative to the repository."""
    return file.startswith(SLOW) and not any(name.startswith(file) for name in REPRESENTATIVE)

"""Each step in the changelog's table of changed defaults has a test that takes it."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]

TESTS_OF_0_14 = {
    "flwr>=1.46": "test_the_advised_requirement_replaces_a_locked_flower_1_42",
    "out of the `ArrayRecord`": "test_an_integer_array_under_flowers_clipping_gets_the_fix",
    "2147483647": "test_a_constant_that_flower_has_removed_gets_its_value",
    "train_metrics_clientapp": "test_a_round_without_any_rows_changes_nothing",
    "Simulate the project again": "test_a_simulation_prints_the_line_that_the_handout_needs",
    "`--daily-limit`": "test_a_refused_app_keeps_its_model_under_a_daily_limit",
    "remove that field": "test_peers_of_the_last_release_accept_a_handout_without_its_new_fields",
    "`--fixed-limits`": "test_peers_of_the_last_release_accept_a_handout_without_its_new_fields",
    "`ReplyStopped`": "test_the_remedy_leads_to_the_cause",
    "`spec.clusters.minimum`": "test_it_names_the_awaited_cluster_and_the_minimum_that_starts_without_it",
    "`minimumExamples`": "test_an_evaluation_that_a_gate_stops_is_missing_unless_the_rule_has_a_minimum",
    "report 0 examples": "test_a_pooled_figure_covers_all_members_or_says_so",
    "`personal-state`": "test_a_model_that_needs_the_edges_offsets_is_served_only_after_the_apps_choice",
    "fewer files": "test_files_above_the_limit_are_kept_and_the_training_has_not_completed",
    "onStateLoss": "test_a_script_without_state_is_stopped_on_a_new_volume",
    "`AppTimeoutExceeded`": "test_the_advice_names_the_limit_that_has_ended_the_round",
    "`--time`": "test_without_a_terminal_the_flags_for_both_questions_are_printed",
    "deny the column": "test_an_owner_can_answer_for_a_column_whose_name_stays_at_the_edge",
    "`optional-inputs`": "test_a_table_is_refused_with_the_line_that_resolves_it",
    "Merge levels": "test_each_step_after_the_only_dose_in_an_arm_works",
    "Send a number": "test_a_model_of_the_version_before_refuses_only_the_row_with_a_limit",
    "`values` or `gaps`": "test_limits_are_refused_until_a_setting_says_what_they_mean",
    "Hide that sheet": "test_a_second_sheet_with_the_same_header_is_refused_until_it_is_hidden",
    "skip-unreadable": "test_the_template_for_images_learns_shapes_and_answers",
    "`fab-exclude`": "test_the_refusals_line_excludes_only_the_stray_files",
    "Remove the variable": "test_the_workspace_of_the_credentials_goes_with_each_request",
    "`dependencies`": "test_mcp_constrains_no_app",
    "may-delete=true": "test_a_training_with_unstored_rounds_is_deleted_after_each_advised_step",
    "Use `kubectl apply`": "test_decisions_outlast_a_replaced_policy",
    "Free space": "test_an_app_that_fills_the_disk_waits_alone",
    "`spec.client.processes` to": "test_more_ranks_than_gpus_are_refused_until_a_step_is_taken",
    "`knownMembers`": "test_a_new_edge_refuses_a_rule_without_known_members",
    "run on 0.13.0": "test_a_begun_training_continues_after_the_upgrade_and_a_restart",
}
TESTS_OF_0_13 = {
    "`approval: Automatic`": "test_a_training_waits_once_its_rule_no_longer_says_automatic",
    "`--yes`": "test_a_pipe_at_a_terminal_approves_nothing",
    "`knownMembers`": "test_only_a_stored_rule_may_omit_known_members",
    "--client-state pod": "test_a_training_runs_if_the_owner_has_chosen_to_have_no_volumes",
    "hanse audit archive": "test_a_training_continues_after_a_full_log_is_archived",
    "iconv": "test_the_advised_command_converts_the_file",
    "[coef, intercept, columns]": (
        "test_under_a_release_that_changes_sums_it_averages_and_weighs_by_evaluation_rows"
    ),
    "PGSSLMODE": "test_an_export_over_the_network_needs_a_verified_server",
    '"tls": false': "test_a_server_without_tls_needs_the_users_consent",
    '"auto_add"': "test_an_unknown_host_key_needs_the_users_consent",
    "may-delete=true": "test_the_claim_is_guarded",
    "`sends = [...]`": "test_the_line_in_the_status_lets_the_record_leave",
    "`hanse_sends`": "test_an_app_in_an_image_declares_with_the_line_in_its_refusal",
    "`appOutput: Allow`": "test_the_text_leaves_only_while_the_owner_allows_the_apps_output",
    'minimumFraction: "0"': "test_the_others_go_on_without_a_tiny_edge",
    "onStateLoss: Continue": "test_a_lost_state_ends_it_until_the_user_accepts_the_loss",
    "specify the run": "test_it_fails_and_answers_only_if_it_is_named",
    "keepRounds: 3": "test_only_keep_rounds_deletes_the_models_of_earlier_trainings",
    "personal-state": "test_a_model_that_needs_the_edges_offsets_is_served_only_after_the_apps_choice",
    "`numbers`": "test_a_misreading_stops_the_training_until_its_line_is_added",
    "Remove `time`": "test_without_the_line_for_time_rows_of_any_age_are_held_out",
    "an empty column": "test_an_empty_column_stands_for_an_input_that_a_file_does_not_have",
    "keeps its mode": "test_a_new_result_is_private_and_ignored_and_an_existing_one_keeps_its_mode",
    "--address 0.0.0.0": "test_a_server_on_all_interfaces_accepts_the_host_that_a_proxy_keeps",
    "a comment in `pyproject.toml`": "test_the_refusals_line_excludes_only_the_stray_files",
    "`.gitignore`": "test_the_copy_of_an_app_ignores_what_the_original_ignores",
    "seed inside `fit`": "test_a_scripts_seed_decides_its_split_but_not_the_noise",
}
TESTS = {"0.14.0": TESTS_OF_0_14, "0.13.0": TESTS_OF_0_13}
"""By version: the test that takes a step, by words that only this step has."""


def read_steps(version: str) -> list[str]:
    """Return the last cell of each row in a version's first table, unless that row has no step."""
    changelog = (ROOT / "CHANGELOG.md").read_text("utf-8").partition(f"\n## {version}\n")[2]
    _header, _rule, *rows = re.findall(r"(?m)(?:^\|.*\n)+", changelog)[0].splitlines()
    steps = [row.split("|")[-2].strip() for row in rows]
    return [step for step in steps if step != "None."]


@pytest.mark.parametrize("version", TESTS)
def test_each_step_has_an_entry_and_each_entry_one_step(version: str) -> None:
    steps, tests = read_steps(version), TESTS[version]
    assert [step for step in steps if not any(words in step for words in tests)] == []
    assert [words for words in tests if sum(words in step for step in steps) != 1] == []


def test_the_listed_tests_exist() -> None:
    sources = (file.read_text("utf-8") for file in (ROOT / "tests").rglob("test_*.py"))
    defined = {name for source in sources for name in re.findall(r"def (test_\w+)", source)}
    assert {name for tests in TESTS.values() for name in tests.values()} - defined == set()

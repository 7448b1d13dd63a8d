"""Results stay within their size limit and report any truncation."""

import json
from dataclasses import replace

import pytest

from execution.proposal import ApprovalView, CommandView, RecoveryFacts, ReviewView, StatusMessage, StepView, WaitingFor
from server.gateway.queries.own_results import with_results
from server.gateway.results import CONCISE_CHARS_MAX, CommandStatus, command_list, status_result, to_compact_json
from server.gateway.truncation import DETAILED_CHARS_MAX, fit_to_size_limit

TITLE = '"Greet Dr. Lee"'
NAMES = tuple(f"STEP_WITH_A_RATHER_LONG_NAME_{number:03}" for number in range(200))


def step(name: str) -> StepView:
    return StepView(
        name=name,
        kind="STEP",
        system="wordpress",
        effect_class="COMPENSABLE",
        state="OUTCOME_UNKNOWN",
        attempts=99,
        compensation_state="UNKNOWN",
        external_resource_id="x" * 60,
        reference="https://blog.example/" + "y" * 200,
        error_code="no_answer_in_time",
        completed_at_ms=1_700_000_000_000,
        next_check_at_ms=1_700_000_000_000,
    )


def view(names: tuple[str, ...] = NAMES) -> CommandView:
    ulid = "01kb9zq3m4n5p6q7r8s9t0v1w2"
    return CommandView(
        command_id=f"cmd_{ulid}",
        workflow_id=f"wf_{ulid}",
        saga_id=f"saga_{ulid}",
        decision_id=f"dec_{ulid}",
        idempotency_key="acme:remit:publish:" + "s" * 64 + ":" + "a" * 64 + ":v1#abcdefghijklmnop",
        principal="agent:writer",
        proposed_by="operator:olivia for agent:writer",
        tenant="acme",
        intent="SEO_ARTICLE_PUBLISH",
        object_kind="article",
        site="s" * 64,
        object_id="a" * 64,
        object_version=1,
        state="OUTCOME_UNKNOWN",
        phase="POST_PIVOT",
        ending=None,
        done=False,
        live=False,
        verified_at_ms=1_700_000_000_000,
        created_at_ms=1_700_000_000_000,
        updated_at_ms=1_700_000_000_000,
        publish_at_ms=1_700_000_000_000,
        publish_at_local="2027-10-31T02:30:00-03:00[America/Argentina/ComodRivadavia]",
        trace_id=None,
        say_to_user="It is not known yet. " * 100,
        next_action="wait",
        next_poll_after_s=2.0,
        external_version="v" * 150,
        reference="https://blog.example/" + "z" * 900,
        error_code="no_answer_in_time",
        blockers=(),
        approval=ApprovalView(
            required=True, state="PENDING", content_hash="f" * 64, expires_at_ms=1, rejection="r" * 500
        ),
        steps=tuple(map(step, names)),
        answers=RecoveryFacts(
            executed="unknown",
            succeeded=names,
            remaining=names,
            unknown=names,
            retry_safe="not_before_reconciled",
            direction="forward",
            compensation="none",
            diverged=True,
            checked_at_ms=1,
            resumable=True,
            human="operators: " + "review " * 60,
        ),
        waiting_for=WaitingFor(what="review " * 40, who="operators", since_ms=1),
        reviews=tuple(
            ReviewView(
                review_id=f"rev_{ulid}", kind="STUCK", step=name, owner="operators", opened_at_ms=1, verdicts=("a",)
            )
            for name in names
        ),
    )


def test_concise_response_is_truncated_to_the_size_limit() -> None:
    answer = fit_to_size_limit(status_result(view(), deduplicated=True, original_ms=1), detailed=False)
    assert len(to_compact_json(answer)) <= CONCISE_CHARS_MAX
    assert answer.truncated is not None
    assert answer.command_id == view().command_id
    assert not answer.live


@pytest.mark.behaviour("incident.78")
def test_detailed_response_pages_fit_the_limit_and_cover_every_step() -> None:
    seen: list[str] = []
    for page in range(len(NAMES)):
        answer = fit_to_size_limit(status_result(view(), detailed=True, page=page), detailed=True)
        assert len(to_compact_json(answer)) <= DETAILED_CHARS_MAX
        seen += [found.name for found in answer.steps]
        if answer.cursor is None:
            break
        assert answer.cursor == str(page + 1)
    assert seen == list(NAMES)


def test_short_response_is_not_truncated() -> None:
    short = replace(
        view(NAMES[:2]), say_to_user="ok", reference=None, external_version=None, reviews=(), waiting_for=None
    )
    calm = replace(short, approval=ApprovalView(required=False, state="NOT_REQUESTED"))
    calm = replace(calm, answers=replace(calm.answers, human=None))
    assert fit_to_size_limit(status_result(calm), detailed=False).truncated is None
    assert fit_to_size_limit(status_result(calm), detailed=False).answers.unknown == list(NAMES[:2])


def test_command_list_fits_the_limit_and_reports_truncation() -> None:
    shown = command_list([view()] * 10)
    assert len(to_compact_json(shown)) <= CONCISE_CHARS_MAX
    assert shown.truncated is not None


@pytest.mark.parametrize("detailed", [False, True])
def test_response_matches_its_published_schema(detailed: bool) -> None:
    answer = fit_to_size_limit(status_result(view(), detailed=detailed), detailed=detailed)
    assert CommandStatus.model_validate(json.loads(to_compact_json(answer))) == answer


def titled(message, name="Call 7"):
    return replace(view(), name=name, titled_name=TITLE).with_message(message)


def test_a_name_inside_another_word_stays():
    shown = titled(StatusMessage("took effect", lead="It is not known whether"), name="now")
    assert shown.say_to_user == "It is not known whether now took effect."
    assert shown.titled_message == f"It is not known whether {TITLE} took effect."


@pytest.mark.parametrize("message", [StatusMessage("ran", ("It took long.",) * 50), StatusMessage("ran on" * 90)])
def test_the_title_does_not_change_where_a_long_message_ends(message):
    shown = titled(message)
    for_others = fit_to_size_limit(status_result(shown), detailed=False)
    assert len(for_others.say_to_user) <= 160
    assert TITLE not in for_others.say_to_user
    assert with_results(for_others, shown).say_to_user == TITLE + for_others.say_to_user.removeprefix("Call 7")


@pytest.mark.parametrize("detailed", [False, True])
def test_no_shortening_removes_a_failure(detailed):
    shown = titled(StatusMessage("ran", ("It took long.",) * 50).with_failures("The mail failed."))
    for_others = fit_to_size_limit(status_result(shown, detailed=detailed), detailed=detailed)
    for status in (for_others, with_results(for_others, shown)):
        assert status.say_to_user.endswith("It took long. The mail failed.")
        assert len(status.say_to_user) < len(shown.say_to_user)


def test_a_view_whose_text_was_set_directly_keeps_that_text():
    assert view().titled_message == view().say_to_user
    shown = replace(titled(StatusMessage("ran")), say_to_user="Call 7 is late.")
    assert shown.titled_message == f"{TITLE} is late."

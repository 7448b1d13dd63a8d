"""The card of every definition that is shipped: ten blocks, nothing forgotten in any of them."""

from typing import Any

import pytest

from execution.articles.publishing.earlier_versions import SEO_ARTICLE_PUBLISH_V1, SEO_ARTICLE_PUBLISH_V2
from execution.articles.withdrawal.saga import ARTICLE_WITHDRAW_V1
from execution.bundled.provisioning.saga import SERVICE_PROVISION_V1
from execution.core.definition import SagaDefinition, StepDefinition
from execution.views.definition_card import card_of

SHIPPED = (SEO_ARTICLE_PUBLISH_V1, ARTICLE_WITHDRAW_V1, SERVICE_PROVISION_V1)
BLOCKS = (
    "COMMAND",
    "DECISION",
    "TARGET",
    "IDEMPOTENCY",
    "EXECUTION",
    "VERIFY",
    "COMPENSATION",
    "TRANSACTION",
    "OBSERVABILITY",
    "RECOVERY",
)

each = pytest.mark.parametrize("definition", SHIPPED, ids=lambda definition: definition.name)


@each
@pytest.mark.behaviour("card.whole")
def test_card_sections_cover_every_step(definition: SagaDefinition[Any]) -> None:
    card = card_of(definition)
    assert tuple(card) == BLOCKS
    for part in definition.parts:
        assert any(part.name in line for line in card["COMMAND"])
    for block in ("EXECUTION", "IDEMPOTENCY", "VERIFY", "COMPENSATION", "OBSERVABILITY", "RECOVERY"):
        for step in definition.steps:
            assert any(line.startswith(step.name) for line in card[block]), (block, step.name)
    assert all(line.strip() and "None" not in line for lines in card.values() for line in lines)


@each
def test_no_two_effects_share_a_key(definition: SagaDefinition[Any]) -> None:
    keys = [line.partition(": ")[2].partition(";")[0] for line in card_of(definition)["IDEMPOTENCY"]]
    assert len(set(keys)) == len(keys)


def test_transaction_section_groups_steps_around_the_pivot() -> None:
    before, pivot, after, *times = card_of(SEO_ARTICLE_PUBLISH_V1)["TRANSACTION"]
    assert before.endswith("UPLOAD_FEATURED_IMAGE, CREATE_WORDPRESS_DRAFT, STAGE_PUBLICATION_RECORD")
    assert pivot == "pivot: PUBLISH_WORDPRESS_POST"
    assert "SEND_NOTIFICATION" in after
    assert times == [
        "must finish within 7 days, or a review opens",
        "a scheduled pivot begins at most 1 hour late, or a review opens",
    ]
    assert card_of(ARTICLE_WITHDRAW_V1)["TRANSACTION"][0].endswith(": nothing")


@each
def test_card_gives_manual_recovery_for_steps_without_a_lookup(definition: SagaDefinition[Any]) -> None:
    card = card_of(definition)
    blind = [step for step in definition.steps if step.action.observe is None]
    assert blind
    for step in blind:
        assert f"{step.name}: no lookup is possible, so a lost response opens a review" in (card["VERIFY"])
        assert f"{step.name}, by hand: {step.manual}" in card["RECOVERY"]


@each
def test_idempotency_section_matches_each_steps_repeat_policy(definition: SagaDefinition[Any]) -> None:
    said = card_of(definition)["IDEMPOTENCY"]
    for step in (part for part in definition.parts if isinstance(part, StepDefinition)):
        (line,) = [line for line in said if line.startswith(f"{step.name}:")]
        wording = {"never": "only once its absence is proven", "by_key": "under the same key", "natural": "twice is"}
        assert wording[step.action.repeat.value] in line


def test_a_numbered_series_of_steps_is_listed_once():
    (line,) = [line for line in card_of(SEO_ARTICLE_PUBLISH_V2)["COMMAND"] if "ENSURE_TAG" in line]
    assert "ENSURE_TAG_1 " in line
    assert "ENSURE_TAG_30" in line

"""A changed definition needs a new version, and the old one remains for in-flight commands."""

from dataclasses import dataclass, replace

import pytest

from execution.articles.publishing.params import PublishParams
from execution.articles.publishing.saga import SEO_ARTICLE_PUBLISH_V6, publish_intent
from execution.catalog import Catalog
from execution.core.definition import UnsafeDefinition
from server.simulation.engine.next_release import next_definition, next_release
from tests.execution.articles.world import SETTINGS, planned

NAME = SEO_ARTICLE_PUBLISH_V6.name


def test_catalog_offers_the_newest_version_and_keeps_the_previous_one() -> None:
    catalog = next_release(publish_intent(SETTINGS))
    assert catalog.known_definitions == {(NAME, 6), (NAME, 7), ("REMIT-PLAN", 1)}
    assert catalog.intents["propose_publish"].definition.version == 7
    old = catalog.definition(NAME, 6)
    assert old.parts == SEO_ARTICLE_PUBLISH_V6.parts


def test_changed_definition_without_a_new_version_is_rejected() -> None:
    today = publish_intent(SETTINGS)
    careless = replace(next_definition(today.definition), version=6)
    with pytest.raises(UnsafeDefinition, match="version of its own"):
        Catalog([replace(today, definition=careless, older=(today.definition,))])


def test_unknown_definition_version_is_recognized_but_not_executable() -> None:
    catalog = Catalog([publish_intent(SETTINGS)])
    assert catalog.find(NAME, 7) is None
    assert (catalog.find_or_newest(NAME, 6), catalog.find_or_newest(NAME, 7)) == (catalog.find(NAME, 6),) * 2
    assert catalog.find_or_newest("ANOTHER", 1) is None


@dataclass(frozen=True, slots=True, kw_only=True)
class LaterParams(PublishParams):
    """As a later release may have them."""

    language: str = ""


def test_parameters_stored_before_a_field_was_added_load_with_the_same_hash() -> None:
    frozen = planned().params
    later = LaterParams.of(frozen)
    assert isinstance(later, LaterParams)
    assert (later.language, later.proposal_hash) == ("", frozen["proposal_hash"])
    assert replace(later, language="de").proposal_hash != later.proposal_hash

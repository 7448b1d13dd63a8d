"""The Git archive's branch names, contents and repository calls."""

import hashlib
import json
import re
from dataclasses import replace
from typing import Any

import pytest

from execution.articles.publishing.earlier_versions import SEO_ARTICLE_PUBLISH_V1
from execution.articles.publishing.steps.git_archive import (
    ARCHIVE_CONTENT_VERSION,
    OPEN_ARCHIVE_PULL_REQUEST,
    branch_name,
    build_pull_request,
    content_version,
)
from execution.core.definition import Action, StepDefinition
from execution.core.outcomes import Receipt, Unprepared
from execution.core.states import EffectClass, ResendPolicy
from execution.ports import ContentVersion, Ports, PullRequest
from tests.execution.articles.world import LIVE, SETTINGS, World, planned, proposal

SOURCE = "# Hello\n\nworld"
ACCEPTED_MS = 1_700_000_000_999
SETTINGS_WITH_ARCHIVE = replace(SETTINGS, archive=True, pull_request=True)
BRANCH = "remit/blog/article-0028/v1"
ARCHIVED = Receipt(resource_id=BRANCH, version="c0ffee", data={"commit_sha": "c0ffee", "branch": BRANCH})
REQUESTED = Receipt(resource_id="7", version="c0ffee", data={"state": "open"})
NEVER_A_BRANCH = re.compile(r"\.\.|[\x00-\x20\x7f~^:?*\[\\]|@\{|//|/\.|\.lock(/|$)|\.(/|$)")


def world(content: str = SOURCE, **more: Any) -> World:
    """A publication that archives; `receipts` as after the archive's steps."""
    plan = planned(proposal(content, **more), settings=SETTINGS_WITH_ARCHIVE)
    digest = hashlib.sha256(content.encode()).hexdigest()
    receipts = {ARCHIVE_CONTENT_VERSION.name: ARCHIVED, OPEN_ARCHIVE_PULL_REQUEST.name: REQUESTED}
    return World(plan, receipts=receipts, sources={f"artifact://sha256/{digest}": content.encode()})


async def version(of: World, **changed: Any) -> ContentVersion:
    context = of.context(ARCHIVE_CONTENT_VERSION.name, accepted_at_ms=ACCEPTED_MS, **changed)
    return await content_version(of.ports, context)


def file(archived: ContentVersion, name: str) -> str:
    (found,) = [one.content for one in archived.files if one.path.endswith(f"/{name}")]
    return found


async def test_archive_contains_source_rendered_content_and_metadata() -> None:
    archived = await version(world(tags=["a"], notify=["team"]))
    place = "blog/article-0028/v1"
    assert [one.path for one in archived.files] == [
        f"{place}/{name}" for name in ("source.md", "content.html", "metadata.json")
    ]
    assert (archived.branch, archived.subject) == (BRANCH, f"Archive {place}")
    assert file(archived, "source.md") == SOURCE
    assert file(archived, "content.html") == (
        '<!-- wp:heading {"level":1} -->\n<h1 id="hello">Hello</h1>\n<!-- /wp:heading -->\n\n'
        "<!-- wp:paragraph -->\n<p>world</p>\n<!-- /wp:paragraph -->\n"
    )
    told = json.loads(file(archived, "metadata.json"))
    assert (told["title"], told["tags"], told["command_id"]) == ("How to brew", ["a"], "cmd_1")
    assert told["content_sha256"] == hashlib.sha256(file(archived, "content.html").encode()).hexdigest()
    assert told["source_sha256"] == hashlib.sha256(SOURCE.encode()).hexdigest()


async def test_email_addresses_are_not_archived() -> None:
    archived = await version(world(notify=["team"]))
    assert "@" not in "".join(one.content for one in archived.files)


@pytest.mark.parametrize("form", ["html", "blocks"])
async def test_markup_is_archived_byte_for_byte(form: str) -> None:
    text = "<p>a\r\n&amp; b ✓"
    archived = await version(world(text, content_format=form))
    assert file(archived, "source.html") == file(archived, "content.html") == text


async def test_archive_is_identical_across_attempts_and_dated_at_acceptance() -> None:
    one, two = await version(world()), await version(world(), attempt_number=3)
    assert one == two
    assert (one.date_s, one.artifact_hash) == (ACCEPTED_MS // 1000, two.artifact_hash)
    assert one.artifact_hash != (await version(world(SOURCE + "!"))).artifact_hash


async def test_repeats_and_later_versions_get_separate_branches() -> None:
    first = await version(world())
    again = world()
    again.generation = "#abcdefghijklmnop"
    later = planned(proposal(SOURCE, version=2), LIVE, SETTINGS_WITH_ARCHIVE)
    second = World(later, sources=world().sources)
    assert (await version(again)).branch == f"{BRANCH}-abcdefghijklmnop"
    assert (await version(second)).branch == "remit/blog/article-0028/v2"
    assert len({first.marker, (await version(again)).marker, (await version(second)).marker}) == 3


@pytest.mark.parametrize(
    ("article", "part"),
    [
        ("a.b", "a.b"),
        ("a..b", "a=2e=2eb"),
        ("a.", "a=2e"),
        ("a.lock", "a=2elock"),
        ("a.b.", "a=2eb=2e"),
        ("a-_9", "a-_9"),
    ],
)
def test_article_id_is_escaped_to_a_valid_branch_name(article: str, part: str) -> None:
    of = world()
    plan = replace(of.plan, params={**of.plan.params, "article_id": article})
    branch = branch_name(replace(of, plan=plan).context(ARCHIVE_CONTENT_VERSION.name))
    assert branch == f"remit/blog/{part}/v1"
    assert not NEVER_A_BRANCH.search(branch)


async def test_bytes_that_are_missing_or_altered_are_never_archived() -> None:
    of = world()
    (ref,) = of.sources
    for sources, code in (({}, "artifact_missing"), ({ref: b"other"}, "artifact_altered")):
        with pytest.raises(Unprepared) as caught:
            await version(replace(of, sources=sources))
        assert caught.value.code == code


async def run(of: World, action: Action[Ports], **changed: Any) -> tuple[str, Any]:
    """What looking and acting asked of the port."""
    context = of.context(ARCHIVE_CONTENT_VERSION.name, **changed)
    assert action.observe is not None
    await action.observe(of.ports, context)
    await action.forward(of.ports, context)
    (looked, about), (did, what) = of.shelf.calls
    return f"{looked}, {did}", {**about, **what}


def compensation(step: StepDefinition[Ports]) -> Action[Ports]:
    assert step.compensation is not None
    return step.compensation


async def test_branch_deletion_expects_the_recorded_commit() -> None:
    names, given = await run(world(), compensation(ARCHIVE_CONTENT_VERSION))
    assert names == "observe_deleted, delete_branch"
    assert given == {"branch": BRANCH, "commit": "c0ffee"}
    _, moved = await run(world(), compensation(ARCHIVE_CONTENT_VERSION), expected_version="ruled")
    assert moved["commit"] == "ruled"


async def test_pull_request_is_closed_by_number_with_the_expected_head() -> None:
    names, given = await run(world(), compensation(OPEN_ARCHIVE_PULL_REQUEST))
    assert names == "observe_closed, close_pull_request"
    assert given == {"number": "7", "commit": "c0ffee"}


async def test_archive_lookup_passes_the_recorded_commit() -> None:
    of = world()
    _, given = await run(of, ARCHIVE_CONTENT_VERSION.action)
    assert given["known_commit"] == "c0ffee"
    fresh = replace(world(), receipts={})
    _, given = await run(fresh, ARCHIVE_CONTENT_VERSION.action)
    assert given["known_commit"] is None


def test_pull_request_omits_the_content_and_escapes_mentions() -> None:
    of = world("# secret plan " * 50, title="@team `fixes #1` & more")
    asked: PullRequest = build_pull_request(of.context(OPEN_ARCHIVE_PULL_REQUEST.name))
    assert (asked.branch, asked.commit) == (BRANCH, "c0ffee")
    assert "secret plan" not in asked.body
    assert "* title: `@team 'fixes #1' & more`" in asked.body
    assert "@" not in re.sub(r"`[^`]*`", "", asked.body) + asked.title
    assert of.plan.params["proposal_hash"] in asked.body


def test_pull_request_requires_the_archive_receipt() -> None:
    with pytest.raises(Unprepared) as caught:
        build_pull_request(replace(world(), receipts={}).context(OPEN_ARCHIVE_PULL_REQUEST.name))
    assert caught.value.code == "archive_missing"


def test_archive_steps_run_only_when_configured() -> None:
    def archiving(*, archive: bool = False, pull_request: bool = False) -> list[str]:
        params = planned(settings=replace(SETTINGS, archive=archive, pull_request=pull_request)).params
        steps = (ARCHIVE_CONTENT_VERSION, OPEN_ARCHIVE_PULL_REQUEST)
        return [step.name for step in steps if step.when(params)]

    assert archiving() == archiving(pull_request=True) == []
    assert archiving(archive=True) == ["ARCHIVE_CONTENT_VERSION"]
    assert archiving(archive=True, pull_request=True) == ["ARCHIVE_CONTENT_VERSION", "OPEN_ARCHIVE_PULL_REQUEST"]


def test_branch_creation_retries_by_key_and_archive_steps_never_adopt() -> None:
    assert SEO_ARTICLE_PUBLISH_V1.steps[:2] == (ARCHIVE_CONTENT_VERSION, OPEN_ARCHIVE_PULL_REQUEST)
    assert ARCHIVE_CONTENT_VERSION.action.repeat is ResendPolicy.BY_KEY
    for step in (ARCHIVE_CONTENT_VERSION, OPEN_ARCHIVE_PULL_REQUEST):
        assert (step.effect, step.action.adopts) == (EffectClass.COMPENSABLE, False)
        assert compensation(step).repeat is ResendPolicy.NEVER
        assert compensation(step).looks_first

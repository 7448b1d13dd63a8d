"""The port `WordPress` on a site with the must-use plugin that the package ships: fake and real site agree."""

import asyncio
import html
import json

from adapters.wordpress import WordPressSite
from execution.core.outcomes import Absent, CannotTell, FailureClass, Landed, Lost, Present, Receipt, Refused
from tests.support.services import WordPress
from tests.support.wordpress.content import drafted, foreign, present, published
from tests.system.conformance.beds import Bed, carry_out, fresh_article, fresh_marker

POSTS = "/wp/v2/posts"
TOGETHER = 20
DESCRIPTION = 'Tom & Jerry’s "brew": 1 < 2, 100 %20 \\ 猫'


async def kept(bed: Bed, receipt: Receipt) -> str:
    """The description that the site keeps."""
    stored = await bed.person("GET", f"{POSTS}/{receipt.resource_id}?context=edit")
    meta = stored["meta"]
    return str(meta["_remit_description"]) if isinstance(meta, dict) else ""


# One post for one key


async def test_duplicate_create_is_an_unknown_outcome_resolved_by_lookup(keyed_bed: Bed) -> None:
    async with keyed_bed.site(plugin=True) as site:
        assert (site.key_strategy, await site.check()) == ("plugin", ())
        marker, article = fresh_marker(), fresh_article()
        assert await site.observe_draft(marker=marker, article=article, known_id=None) == Absent()
        receipt = await drafted(site, article, marker)
        assert receipt.data["key_strategy"] == "plugin"
        again = await carry_out(await site.create_draft(marker=marker, article=article))
        assert again == Lost(code="already_exists")
        assert await site.observe_draft(marker=marker, article=article, known_id=None) == Present(receipt=receipt)


async def test_concurrent_creates_with_one_key_create_one_post(keyed_bed: Bed) -> None:
    async with keyed_bed.site(plugin=True) as site:
        marker, article = fresh_marker(), fresh_article()
        writes = [await site.create_draft(marker=marker, article=article) for _ in range(TOGETHER)]
        answers = await asyncio.gather(*(carry_out(write) for write in writes))
        made = [answer for answer in answers if isinstance(answer, Landed)]
        assert (len(made), len(answers)) == (1, TOGETHER)
        seen = present(await site.observe_draft(marker=marker, article=article, known_id=None))
        assert (seen.rows, seen.receipt) == (1, made[0].receipt)


async def test_concurrent_creates_with_one_key_leave_one_database_row(wordpress: WordPress) -> None:
    marker = fresh_marker()
    body = {"title": "x", "status": "draft", "meta": {"_remit_key": marker}}
    with wordpress.key_plugin():
        calls = (asyncio.to_thread(wordpress.rest, "POST", "/wp/v2/posts", body, role="editor") for _ in range(8))
        answers = await asyncio.gather(*calls)
    assert sorted(answer.status for answer in answers) == [201, *[409] * 7]
    found = wordpress.sql(f"SELECT post_id FROM wp_postmeta WHERE meta_key = '_remit_key' AND meta_value = '{marker}'")
    assert len(found) == 1


async def test_key_of_a_trashed_post_cannot_be_reused(keyed_bed: Bed) -> None:
    async with keyed_bed.site(plugin=True) as site:
        marker, article = fresh_marker(), fresh_article()
        receipt = await drafted(site, article, marker)
        await keyed_bed.person("DELETE", f"{POSTS}/{receipt.resource_id}")
        answer = await carry_out(await site.create_draft(marker=marker, article=article))
        assert answer == Lost(code="already_exists")
        assert foreign(await site.observe_draft(marker=marker, article=article, known_id=None)).code == "trashed"


async def test_draft_is_found_by_key_after_its_slug_changes(keyed_bed: Bed) -> None:
    async with keyed_bed.site(plugin=True) as site:
        marker, article = fresh_marker(), fresh_article()
        receipt = await drafted(site, article, marker)
        await keyed_bed.person("POST", f"{POSTS}/{receipt.resource_id}", {"slug": f"other-{marker[:8]}"})
        seen = present(await site.observe_draft(marker=marker, article=article, known_id=None))
        assert (seen.rows, seen.receipt.resource_id) == (1, receipt.resource_id)


async def test_only_editors_can_read_or_change_a_post_key(keyed_bed: Bed) -> None:
    async with keyed_bed.site(plugin=True) as site:
        marker, article = fresh_marker(), fresh_article()
        draft = await drafted(site, article, marker)
        await published(site, draft, article)
        status, body = await keyed_bed.rest("GET", f"{POSTS}/{draft.resource_id}", role=None)
        assert (status, marker in json.dumps(body)) == (200, False)
        meta = {"meta": {"_remit_key": "stolen"}}
        status, _ = await keyed_bed.rest("POST", f"{POSTS}/{draft.resource_id}", meta, role="author")
        assert status == 403
        status, _ = await keyed_bed.rest("GET", "/remit/v1/plugin", role=None)
        assert status == 401


# Only over what is expected


async def test_site_rejects_a_write_based_on_a_stale_version(keyed_bed: Bed) -> None:
    async with keyed_bed.site(plugin=True) as site:
        article = fresh_article()
        draft = await drafted(site, article)
        await keyed_bed.person("POST", f"{POSTS}/{draft.resource_id}", {"content": "<p>edited</p>"})
        write = await site.publish(post_id=draft.resource_id, expected_version=draft.version, article=article)
        assert await carry_out(write) == Refused(failure=FailureClass.CONFLICT, code="changed")
        stored = await keyed_bed.person("GET", f"{POSTS}/{draft.resource_id}?context=edit")
        assert (stored["status"], stored["content"]["raw"]) == ("draft", "<p>edited</p>")


async def test_post_published_before_the_plugin_is_updated_with_a_version_check(keyed_bed: Bed) -> None:
    article = fresh_article()
    async with keyed_bed.site() as plain:
        live = await published(plain, await drafted(plain, article), article)
    async with keyed_bed.site(plugin=True) as site:
        later = fresh_article(slug=article.slug, title="Second")
        look = {"post_id": live.resource_id, "expected_version": live.version}
        assert await site.observe_publication(**look, article=later) == Absent(receipt=live)
        assert isinstance(await carry_out(await site.update(**look, article=later)), Landed)
        stale = await carry_out(await site.update(**look, article=later))
        assert stale == Refused(failure=FailureClass.CONFLICT, code="changed")


# Meta description


async def test_meta_description_is_stored_unchanged_and_rendered_on_the_page(keyed_bed: Bed) -> None:
    async with keyed_bed.site(plugin=True) as site:
        marker, article = fresh_marker(), fresh_article(meta_description=DESCRIPTION)
        draft = await drafted(site, article, marker)
        assert await kept(keyed_bed, draft) == DESCRIPTION
        assert await site.observe_draft(marker=marker, article=article, known_id=None) == Present(receipt=draft)
        live = await published(site, draft, article)
        seen = await site.observe_publication(
            post_id=draft.resource_id, expected_version=draft.version, article=article
        )
        assert seen == Present(receipt=live)
        page = await keyed_bed.file(live.reference)
        assert page is not None
        assert (
            f'<meta name="description" content="{html.escape(DESCRIPTION)}">'.replace("&#x27;", "&#039;")
            in page.decode()
        )


async def test_missing_meta_description_is_detected_and_can_be_repaired(keyed_bed: Bed) -> None:
    async with keyed_bed.site(plugin=True) as site:
        marker, article = fresh_marker(), fresh_article(meta_description=DESCRIPTION)
        draft = await drafted(site, article, marker)
        await keyed_bed.person("POST", f"{POSTS}/{draft.resource_id}", {"meta": {"_remit_description": ""}})
        seen = present(await site.observe_draft(marker=marker, article=article, known_id=None))
        assert (seen.complete, seen.mendable, seen.difference) == (False, True, ("meta_description",))
        mend = await site.complete_draft(
            post_id=draft.resource_id, expected_version=seen.receipt.version, article=article
        )
        assert isinstance(await carry_out(mend), Landed)
        assert present(await site.observe_draft(marker=marker, article=article, known_id=None)).complete
        assert await kept(keyed_bed, draft) == DESCRIPTION


async def test_without_the_plugin_meta_description_differs_but_the_draft_is_complete(bed: Bed) -> None:
    async with bed.site() as site:
        marker, article = fresh_marker(), fresh_article(meta_description=DESCRIPTION)
        draft = await drafted(site, article, marker)
        assert draft.data["key_strategy"] == "slug"
        seen = present(await site.observe_draft(marker=marker, article=article, known_id=None))
        assert (seen.complete, seen.mendable, seen.difference) == (True, False, ("meta_description",))


# A site that should have it and has it not


async def test_plugin_strategy_lookups_are_inconclusive_when_the_plugin_is_missing(bed: Bed) -> None:
    missing = CannotTell(code="plugin_missing")
    async with bed.site(plugin=True) as site:
        assert await site.check() == ("plugin_missing",)
        seen = await site.observe_draft(marker=fresh_marker(), article=fresh_article(), known_id=None)
        assert seen == missing
        assert await publication_of(bed, site) == missing


async def publication_of(bed: Bed, site: WordPressSite) -> object:
    """What the look before a publication says of a draft that stands there unchanged."""
    article = fresh_article()
    async with bed.site() as plain:
        draft = await drafted(plain, article)
    return await site.observe_publication(post_id=draft.resource_id, expected_version=draft.version, article=article)

"""Lost responses from a real WordPress behind a proxy, checked against its database."""

import asyncio
from urllib.parse import urlsplit

from execution.core.outcomes import Absent, Landed, Lost, Present, Unsent
from tests.support.services import WordPress, wait_until
from tests.system.conformance.beds import carry_out, fresh_article, fresh_marker, real_bed

CLOSED_MAX_S = 60.0


async def test_late_response_is_an_unknown_outcome_although_the_post_exists(wordpress: WordPress) -> None:
    wordpress.arm_next_write(after_s=2.5)
    async with real_bed(wordpress).site() as site:
        marker, article = fresh_marker(), fresh_article()
        answer = await carry_out(await site.create_draft(marker=marker, article=article), 1.0)
        assert answer == Lost(code="no_answer_in_time")
        await asyncio.to_thread(wait_until, lambda: wordpress.count_posts(f"remit-{marker}") > 0, timeout_s=60)
        assert isinstance(await site.observe_draft(marker=marker, article=article, known_id=None), Present)
        assert wordpress.count_posts(f"remit-{marker}") == 1


async def test_post_written_after_a_timeout_appears_within_the_quiescence_period(wordpress: WordPress) -> None:
    wordpress.arm_next_write(before_s=2.5)
    bed = real_bed(wordpress)
    async with bed.site() as site:
        marker, article = fresh_marker(), fresh_article()
        answer = await carry_out(await site.create_draft(marker=marker, article=article), 0.7)
        assert answer == Lost(code="no_answer_in_time")
        assert await site.observe_draft(marker=marker, article=article, known_id=None) == Absent()
        async with asyncio.timeout(bed.bounds.quiescent_after_s()):
            while not isinstance(await site.observe_draft(marker=marker, article=article, known_id=None), Present):
                pass
        assert wordpress.count_posts(f"remit-{marker}") == 1


async def test_crash_after_the_insert_is_an_unknown_outcome_with_terms_found_missing(wordpress: WordPress) -> None:
    bed = real_bed(wordpress)
    name = f"tag {fresh_marker()[:8]}"
    await bed.person("POST", "/wp/v2/tags", {"name": name})
    async with bed.site() as site:
        marker, article = fresh_marker(), fresh_article(tags=(name,))
        prepared = await site.create_draft(marker=marker, article=article)
        wordpress.arm_next_write(die="exit")
        assert isinstance(await carry_out(prepared), Lost)
        seen = await site.observe_draft(marker=marker, article=article, known_id=None)
        assert isinstance(seen, Present)
        assert (seen.complete, seen.difference, wordpress.count_posts(f"remit-{marker}")) == (False, ("tags",), 1)


async def test_request_exceeding_the_server_time_limit_creates_no_post(wordpress: WordPress) -> None:
    wordpress.arm_next_write(before_s=wordpress.run_s + 10.0)
    bed = real_bed(wordpress)
    async with bed.site() as site:
        marker, article = fresh_marker(), fresh_article()
        answer = await carry_out(await site.create_draft(marker=marker, article=article), wordpress.run_s + 5.0)
        assert isinstance(answer, Lost)
        assert await site.observe_draft(marker=marker, article=article, known_id=None) == Absent()
        assert wordpress.count_posts(f"remit-{marker}") == 0


async def test_idle_connection_closed_by_the_proxy_is_reported_as_not_sent(wordpress: WordPress) -> None:
    address = urlsplit(wordpress.url)
    async with real_bed(wordpress).site() as site:
        marker, article = fresh_marker(), fresh_article()
        prepared = await site.create_draft(marker=marker, article=article)
        assert await prepared.connect() is None
        witness, writer = await asyncio.open_connection(address.hostname, address.port)
        assert await asyncio.wait_for(witness.read(), CLOSED_MAX_S) == b""  # opened later, and dropped already
        writer.close()
        assert await prepared.send(5.0) == Unsent(code="connection_closed")
        await prepared.close()
        assert wordpress.count_posts(f"remit-{marker}") == 0


async def test_publication_with_a_lost_response_is_confirmed_by_lookup(wordpress: WordPress) -> None:
    async with real_bed(wordpress).site() as site:
        article = fresh_article()
        draft = await carry_out(await site.create_draft(marker=fresh_marker(), article=article))
        assert isinstance(draft, Landed)
        look = {"post_id": draft.receipt.resource_id, "expected_version": draft.receipt.version}
        prepared = await site.publish(**look, article=article)
        wordpress.arm_next_write(after_s=2.5)
        assert await carry_out(prepared, 1.0) == Lost(code="no_answer_in_time")
        await asyncio.to_thread(wait_until, lambda: wordpress.count_posts(article.slug, status="publish"), timeout_s=60)
        seen = await site.observe_publication(**look, article=article)
        assert isinstance(seen, Present)
        assert wordpress.count_posts(article.slug, status="publish") == 1

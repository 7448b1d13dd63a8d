"""A real WordPress whose PHP ends right after it wrote the row: by `exit` (200 and nothing), by a fatal error (500), or
killed. What it writes after the row (terms, sizes, texts) is missing then.

What stands in the end is read from the site's database.
"""

from pathlib import Path
from typing import Any

import pytest

from tests.support.pictures import png
from tests.support.services import Mailbox, WordPress
from tests.system.e2e.real import (
    RealHome,
    fresh_name,
    mails_of,
    quiescence_s,
    real_home,
    rows_of,
    statuses_of,
    wait_until_taken,
    working,
)
from tests.system.e2e.world import Agent, agent, answer

DRAFT, PUBLISH, UPLOAD = "CREATE_WORDPRESS_DRAFT", "PUBLISH_WORDPRESS_POST", "UPLOAD_FEATURED_IMAGE"


class Article:
    def __init__(self, home: RealHome, site: WordPress, writer: Agent) -> None:
        self.home, self.site, self.writer = home, site, writer
        self.name = fresh_name()

    def new_tag(self) -> str:
        name = fresh_name()
        made = self.site.rest("POST", "/wp/v2/tags", {"name": name}, role="editor")
        assert made.status == 201, made
        return name

    async def propose(self, version: int = 1, **more: Any) -> str:
        name = self.name
        article = {"article_id": name, "version": version, "site": "blog", "title": f"Half {name}", "notify": ["team"]}
        accepted = await self.writer.call(
            "propose_publish", **article, content=f"Version {version} of {name}.", wait_seconds=0, **more
        )
        return str(answer(accepted)["command_id"])

    async def asked(self, command_id: str) -> str:
        found = await self.writer.settled(command_id)
        assert (found["state"], found["live"]) == ("AWAITING_APPROVAL", False), found
        return str(found["approval"]["content_hash"])

    async def publish(self, command_id: str, *, die: str) -> None:
        content_hash = await self.asked(command_id)
        self.site.arm_next_write(die=die)
        with self.home.approving(command_id, content_hash):
            wait_until_taken(self.site)
        found = await self.writer.settled(command_id)
        assert (found["state"], found["live"], found["done"]) == ("SUCCESS", True, True), found

    def tags(self, status: str) -> list[str]:
        """Names of the tags of the article's post with that status."""
        (row,) = (row for row in rows_of(self.site, self.name) if row.status == status)
        found = self.site.sql(
            "SELECT name FROM wp_term_relationships r JOIN wp_term_taxonomy x USING (term_taxonomy_id)"
            f" JOIN wp_terms t USING (term_id) WHERE r.object_id = {row.post_id} AND x.taxonomy = 'post_tag'"
        )
        return sorted(name for (name,) in found)

    def tries(self, command_id: str, step: str) -> int:
        return len(self.home.fences(command_id, step))


@pytest.mark.behaviour("mend.whole")
async def test_article_is_completed_after_php_dies_partway_through_a_write(
    wordpress: WordPress, smtp: Mailbox, tmp_path: Path
) -> None:
    home = real_home(tmp_path, wordpress, smtp)
    home.issue("--uses", "2", "--open", "2")
    async with agent(home, "--no-worker") as writer:
        article = Article(home, wordpress, writer)
        tag = article.new_tag()
        with working(home):
            # The draft's row is found, and its tag is added once the first request can no longer be running.
            wordpress.arm_next_write(die="kill")
            first = await article.propose(tags=[tag])
            wait_until_taken(wordpress)
            await article.asked(first)
            assert statuses_of(wordpress, article.name) == ["draft"]
            assert (article.tags("draft"), article.tries(first, DRAFT)) == ([tag], 2)
            begun, mended = home.fences(first, DRAFT)
            assert (mended - begun) / 1000.0 >= quiescence_s(wordpress)

            # The post is public and nothing is missing, so nothing is sent again.
            await article.publish(first, die="fatal")
            assert (article.tags("publish"), article.tries(first, PUBLISH)) == ([tag], 1)

            # PHP ends before it writes the second version's new tag.
            tags = sorted([tag, article.new_tag()])
            second = await article.propose(2, tags=tags)
            await article.publish(second, die="exit")
            assert (article.tags("publish"), article.tries(second, PUBLISH)) == (tags, 2)
    assert (statuses_of(wordpress, article.name), mails_of(smtp, article.name)) == (["publish"], 2)
    assert home.remit("review", "ls").document["reviews"] == []
    assert home.remit("verify").document["ok"] is True


@pytest.mark.behaviour("mend.whole")
async def test_one_complete_image_remains_after_php_dies_partway_through_an_upload(
    wordpress: WordPress, smtp: Mailbox, tmp_path: Path
) -> None:
    home = real_home(tmp_path, wordpress, smtp)
    home.issue()
    async with agent(home, "--no-worker") as writer:
        article = Article(home, wordpress, writer)
        with working(home):
            ref = home.stored("half.png", png(1, 700, 500) + article.name.encode())
            wordpress.arm_next_write(die="fatal")
            command_id = await article.propose(featured_image=ref)
            wait_until_taken(wordpress)
            await article.asked(command_id)
            sha256 = ref.rpartition("/")[2]
            (image,) = (image for image in wordpress.images() if sha256[:16] in image.slug)
            assert (image.sha256, image.processed, image.alt) == (sha256, True, f"Half {article.name}")
            (draft,) = rows_of(wordpress, article.name)
            assert wordpress.featured_image(draft.post_id) == image.media_id
            assert article.tries(command_id, UPLOAD) == 3
    assert home.remit("review", "ls").document["reviews"] == []

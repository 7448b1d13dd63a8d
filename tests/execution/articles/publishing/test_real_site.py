"""The publishing saga against a real WordPress, judged by its database and by what an anonymous reader gets."""

import contextlib
import json
from dataclasses import replace

import pytest

from adapters.wordpress import WordPressSite
from execution.articles.settings import SiteRules
from execution.audit import Auditor, AuditScope
from execution.core.states import Verdict
from execution.engine.observer import Observer
from server.operations.approvals.diff import edited_fields
from tests.support.pictures import png
from tests.system.e2e.real import fresh_name, page
from tests.system.integration.world import INSTALLATION, PROPOSER, proposal

PIVOT = "PUBLISH_WORDPRESS_POST"
FRAME = '<p>Watch this.</p>\n<iframe src="https://video.example/1"></iframe>'
STATUS_ONLY = "add_action('template_redirect', function () { status_header(%d); exit; });"


class Blog:
    """One article on the real site."""

    def __init__(self, world, wordpress, stack):
        self.world, self.wordpress, self.stack, self.name = world, wordpress, stack, fresh_name()
        self.url = f"{wordpress.url}/{self.name}/"
        self.commands = []

    async def connect(self, role="editor", *, plugin=False, **rules):
        world, user = self.world, self.wordpress.users[role]
        if plugin:
            self.stack.enter_context(self.wordpress.key_plugin())
        bounds = replace(world.ports.wordpress["blog"].bounds, stale_s=0)
        site = WordPressSite(
            self.wordpress.url, user.login, user.application_password, bounds, plugin=plugin, own_posts_only=True
        )
        self.stack.push_async_callback(site.aclose)
        world.ports = replace(world.ports, wordpress={"blog": site}, media={"blog": site.media})
        world.publish = replace(world.publish, sites={"blog": SiteRules(system=self.wordpress.url, **rules)})
        world.first = await self.stack.enter_async_context(world.another())
        world.check = world.view  # the honesty check reads the sandbox

    def offer(self, **arguments):
        return proposal(**{"article": self.name, "slug": self.name, **arguments})

    async def settled(self, **arguments):
        proposer = replace(PROPOSER, may_repeat=True)
        self.commands.append(await self.world.accepted(self.offer(**arguments), proposer))
        for command_id in self.commands[-2:]:  # a superseded command has to release its locks first
            view = await self.world.settle(command_id)
        return view

    async def waiting(self, **arguments):
        view = await self.settled(**arguments)
        assert view.state == "AWAITING_APPROVAL", view.error_code
        _, approval = await self.world.operations.pending(view.command_id)
        return view.command_id, json.loads(approval.subject)

    async def approved(self, command_id, page="verified"):
        await self.world.approve(command_id)
        view = await self.world.settle(command_id)
        assert view.state == "SUCCESS", view.error_code
        receipt = json.loads((await self.world.step(command_id, PIVOT)).receipt)
        assert receipt["data"].get("page") == page, receipt["data"]
        assert [review.kind for review in view.reviews] == (["DRIFT"] if page == "differs" else [])
        return receipt

    async def published(self, **arguments):
        command_id, subject = await self.waiting(**arguments)
        receipt = await self.approved(command_id)
        assert subject["target"]["url"] == receipt["reference"]
        assert "will change" not in subject["target"].get("url_note", "")
        assert "losses" not in subject
        return command_id, int(receipt["resource_id"])

    async def audit(self, command_id):
        env = self.world.first.worker.env
        looker = Observer(performer=env.performer, clock=env.clock, pace=env.pace, installation=INSTALLATION)
        auditor = Auditor(store=env.store, catalog=env.catalog, ports=self.world.ports, looker=looker, clock=env.clock)
        report = await auditor.audit(AuditScope(tenant="acme", command_id=command_id, pace_s=0))
        return [(finding.kind, *finding.facts.get("difference", [finding.code])) for finding in report.findings]

    def create(self, kind, **fields):
        return self.wordpress.rest("POST", f"/wp/v2/{kind}", {"status": "publish", **fields}).body

    @contextlib.contextmanager
    def plugin(self, php):
        file = self.wordpress.directory / f"site/wp-content/mu-plugins/{fresh_name()}.php"
        file.write_text(f"<?php {php}")
        try:
            yield
        finally:
            file.unlink()


@pytest.fixture
async def blog(world, wordpress):
    async with contextlib.AsyncExitStack() as stack:
        made = Blog(world, wordpress, stack)
        await made.connect()
        yield made


async def test_an_update_removes_terms_and_image_and_the_audit_finds_leftovers(blog):
    tag = blog.create("tags", name=blog.name)
    blog.create("categories", name=blog.name)
    image = await blog.world.stored(png(1))
    await blog.published(tags=[blog.name], categories=[blog.name], featured_image=image, excerpt="Short")
    second, post_id = await blog.published(version=2, tags=[])
    post = blog.wordpress.rest("GET", f"/wp/v2/posts/{post_id}?context=edit").body
    assert (post["tags"], post["categories"], post["featured_media"], post["excerpt"]["raw"]) == ([], [1], 0, "")
    assert await blog.audit(second) == []
    blog.wordpress.edit_as_human(post_id, tags=[tag["id"]])
    assert await blog.audit(second) == [("DRIFT", "tags")]


@pytest.mark.parametrize("role", ["editor", "author"])
async def test_plain_text_fields_stay_text(blog, role):
    await blog.connect(role, plugin=True)
    text = 'Vec<String> & "[gallery]" -- C:\\new, &amp; it\'s <b>'
    await blog.published(title=text, excerpt=text, meta_description=text)
    served = page(blog.url)[1]
    assert "Vec&lt;String&gt;" in served
    assert "<String>" not in served


async def test_the_approver_sees_what_the_site_drops_but_not_whitespace_changes(blog):
    await blog.connect("author")
    command_id, subject = await blog.waiting(content=FRAME, content_format="html")
    assert "video.example" in " ".join(subject["losses"])
    await blog.approved(command_id)
    _, subject = await blog.waiting(version=2, content="<p  class='a'>One<br/>two</p>\n", content_format="html")
    assert (subject["difference"], subject.get("losses")) == ([], None)


async def test_a_title_repeated_as_a_heading_is_served_once(blog):
    await blog.published(title="Rye & spelt", content="# Rye & spelt\n\nMix them.")
    assert page(blog.url)[1].count("Rye &amp; spelt</h1>") == 1


async def test_the_agent_is_warned_of_a_description_that_is_not_stored(blog):
    (warning,) = (await blog.settled(meta_description="Bread")).warnings
    assert "does not store meta_description" in warning


async def test_a_blank_page_is_reported_as_blank(blog):
    command_id, _ = await blog.waiting()
    with blog.plugin("add_action('template_redirect', function () { exit; });"):
        assert "It is blank" in (await blog.approved(command_id, "differs"))["data"]["page_detail"]


@pytest.mark.parametrize(("status", "asked", "delay"), [(503, 600, None), (503, 120, 120), (429, 600, 600)])
async def test_retry_after_is_ignored_only_for_wordpress_maintenance_mode(blog, status, asked, delay):
    with blog.plugin(f"status_header({status}); header('Retry-After: {asked}'); exit;"):
        assert (await blog.world.ports.wordpress["blog"].rendering(post_id="1")).retry_after_s == delay


async def test_a_page_that_is_unreachable_or_loses_content_is_reported(blog):
    first, _ = await blog.published(content=FRAME, content_format="html")
    with blog.plugin(STATUS_ONLY % 503):
        assert await blog.audit(first) == [("UNREADABLE", "page_unreachable")]
    with blog.plugin(STATUS_ONLY % 404):
        assert await blog.audit(first) == [("DRIFT", "public_page")]
    second, _ = await blog.waiting(version=2, content=FRAME + "<p>More.</p>", content_format="html")
    with blog.plugin("add_filter('the_content', fn($html) => strip_tags($html, '<p>'));"):
        assert await blog.audit(first) == [("DRIFT", "public_page")]
        assert "video.example" in (await blog.approved(second, "differs"))["data"]["page_detail"]
    facts = json.loads((await blog.world.review(second)).facts)
    assert facts["three_way"]
    assert not edited_fields(facts), "Remit's own update is not an outside edit"


async def test_a_page_that_was_never_reached_is_not_verified_and_is_no_drift(blog):
    with blog.plugin(STATUS_ONLY % 404):
        command_id, _ = await blog.waiting()
        assert "HTTP 404" in (await blog.approved(command_id, "unreachable"))["data"]["page_detail"]
        assert await blog.audit(command_id) == []


async def test_stale_cache_is_distinguished_from_a_wrong_page(blog):
    command_id, _ = await blog.waiting()
    with blog.plugin("add_action('template_redirect', function () { if (!$_GET) exit('<p>Old copy</p>'); });"):
        await blog.approved(command_id, "cached")
    assert "verified" not in (await blog.world.view(command_id)).say_to_user


async def test_a_page_that_takes_the_url_later_is_found_after_publishing(blog):
    command_id, _ = await blog.waiting()
    other = blog.create("pages", slug=blog.name, title="Old", content="The old page.")
    assert f"id {other['id']}" in (await blog.approved(command_id, "differs"))["data"]["page_detail"]


async def test_an_existing_post_is_replaced_only_on_request_and_with_its_difference(blog):
    tag = blog.create("tags", name=f"{blog.name} & co")
    old = blog.create("posts", slug=blog.name, title="Old", content="Written by hand.", tags=[tag["id"]])
    assert (await blog.settled()).error_code == "slug_taken"
    command_id, subject = await blog.waiting(version=2, take_over=True)
    replaced = subject["replaces"]
    assert (subject["target"]["mode"], replaced["title"], replaced["tags"]) == (
        "take_over",
        "Old",
        [f"{blog.name} & co"],
    )
    artifacts = blog.world.first.worker.env.performer.ports.artifacts
    assert await artifacts.get(replaced["content_ref"]) == b"Written by hand."
    assert "by hand" not in json.dumps(subject)

    blog.wordpress.edit_as_human(old["id"], title="Edited meanwhile")
    await blog.world.approve(command_id)
    assert (await blog.world.settle(command_id)).error_code == "changed"
    assert "by hand" in page(blog.url)[1]
    await blog.world.rule(command_id, Verdict.REBASE)
    assert (await blog.approved(command_id))["resource_id"] == str(old["id"])
    assert "by hand" not in page(blog.url)[1]
    assert await blog.audit(command_id) == []


async def test_a_post_keeps_its_non_latin_slug_after_a_take_over(blog):
    slug = f"冬_{blog.name}"
    assert (await blog.settled(slug=slug, take_over=True)).error_code == "nothing_to_take_over"
    old = blog.create("posts", slug=slug, title="Old", content="Written by hand.")
    await blog.published(version=2, slug=old["slug"], take_over=True)
    third, post_id = await blog.published(version=3, slug=None, content="Third.")
    assert (post_id, (await blog.world.view(third)).reference) == (old["id"], old["link"])


@pytest.mark.parametrize(("post_type", "plugin"), [("post", False), ("page", True)])
async def test_a_post_or_page_is_published_updated_withdrawn_and_published_again(blog, post_type, plugin):
    await blog.connect(plugin=plugin)
    _, page_id = await blog.published(post_type=post_type, excerpt="Short", meta_description="About us")
    second, _ = await blog.published(version=2, content="Second.")
    stored = f"SELECT post_status, post_name, post_title, post_content FROM wp_posts WHERE ID = {page_id}"
    ((_, *before),) = blog.wordpress.sql(stored)
    withdrawal = await blog.world.withdrawal(second, four_eyes=False)
    await blog.world.settle(withdrawal)
    assert page(blog.url)[0] == 200
    await blog.world.approve(withdrawal)
    assert (await blog.world.settle(withdrawal)).state == "SUCCESS"
    assert page(blog.url)[0] == 404
    assert blog.wordpress.sql(stored) == [["draft", *before]]
    assert (await blog.published(version=3, content="Third."))[1] == page_id
    assert "Third." in page(blog.url)[1]
    assert blog.wordpress.sql(f"SELECT post_type FROM wp_posts WHERE post_name = '{blog.name}'") == [[post_type]]


async def test_an_account_that_cannot_edit_pages_fails_at_once(blog):
    await blog.connect("author")
    view = await blog.settled(post_type="page")
    assert (view.state, view.error_code) == ("FAILED", "cannot_edit_pages")


@pytest.mark.parametrize(("force", "repeat"), [("true", False), ("false", True)])
async def test_a_deleted_post_is_published_again(blog, force, repeat):
    first, post_id = await blog.published()
    blog.wordpress.rest("DELETE", f"/wp/v2/posts/{post_id}?force={force}")
    again, new_id = await blog.published(**({"repeat_of": first} if repeat else {"version": 2}))
    assert "fresh water" in page(blog.url)[1]
    assert await blog.audit(again) == await blog.audit(first) == []
    assert (await blog.published(version=3, content="Third."))[1] == new_id
    assert blog.wordpress.count_posts(blog.name, status="publish") == 1


async def test_a_hand_made_replacement_for_a_deleted_post_can_be_taken_over(blog):
    _, post_id = await blog.published()
    blog.wordpress.rest("DELETE", f"/wp/v2/posts/{post_id}?force=true")
    other = blog.create("posts", slug=blog.name, title="Old", content="Written by hand.")
    assert (await blog.published(version=2, take_over=True))[1] == other["id"]


async def test_a_paywalled_site_can_turn_the_page_check_off(blog):
    await blog.connect(verify_page=False)
    command_id, _ = await blog.waiting()
    with blog.plugin("add_action('template_redirect', fn() => exit('<p>Members only</p>'));"):
        await blog.approved(command_id, page=None)
    assert "not checked" in (await blog.world.view(command_id)).say_to_user


async def test_a_post_restored_from_the_trash_is_not_published_twice(blog):
    _, post_id = await blog.published()
    blog.wordpress.rest("DELETE", f"/wp/v2/posts/{post_id}")
    command_id, subject = await blog.waiting(version=2, slug=f"{blog.name}-new")
    blog.wordpress.edit_as_human(post_id, status="publish")
    await blog.world.approve(command_id)
    assert (await blog.world.settle(command_id)).error_code == "post_restored"
    assert page(subject["target"]["url"])[0] == 404


def permalinks(structure):
    return f"""
        add_filter('pre_option_permalink_structure', fn() => '{structure}');
        add_filter('pre_option_rewrite_rules', function () {{
            $GLOBALS['wp_rewrite']->matches = 'matches';
            return $GLOBALS['wp_rewrite']->rewrite_rules();
        }});"""


@pytest.mark.parametrize(
    "structure", ["/%year%/%monthnum%/%postname%/", "/archives/%post_id%", "/%category%/%postname%/"]
)
async def test_the_approver_sees_the_real_permalink(blog, structure):
    with blog.plugin(permalinks(structure)):
        await blog.published(article=f"{blog.name}-new", slug=f"{blog.name}-new")
        blog.create("categories", name=blog.name)
        blog.create("posts", slug=blog.name, title="Old", date="2019-03-01T10:00:00")
        command_id, _ = await blog.published(take_over=True, categories=[blog.name])
        assert (await blog.world.view(command_id)).reference != blog.url


async def test_the_approver_is_told_when_a_new_category_will_change_a_dated_url(blog):
    with blog.plugin(permalinks("/%year%/%category%/%postname%/")):
        blog.create("categories", name=blog.name)
        blog.create("posts", slug=blog.name, title="Old", date="2019-03-01T10:00:00")
        command_id, subject = await blog.waiting(take_over=True, categories=[blog.name])
        assert "will change" in subject["target"]["url_note"]
        assert (await blog.approved(command_id))["reference"].endswith(f"/2019/{blog.name}/{blog.name}/")


@pytest.mark.parametrize("plugin", [False, True])
async def test_a_change_of_utc_offset_is_not_an_edit(blog, plugin):
    await blog.connect(plugin=plugin)
    with blog.wordpress.on_the_clock_of("Africa/Lagos"):
        approved, _ = await blog.waiting()
        rejected, _ = await blog.waiting(article=f"{blog.name}-b", slug=f"{blog.name}-b")
    with blog.wordpress.on_the_clock_of("Africa/Maputo"):  # one hour ahead, like summer time
        await blog.approved(approved)
        await blog.world.operations.reject(rejected, operator="operator:olivia", reason="no")
        assert (await blog.world.settle(rejected)).state == "COMPENSATED"

"""The pages and rows of comments, terms and redirects say in an editor's words what will happen."""

import re

import pytest

from adapters.upkeep.plain_text import plain_text
from tests.adapters.upkeep.commenting import add_comments, statuses
from tests.adapters.upkeep.reading import approval_page, html_of, read
from tests.adapters.upkeep.site import php
from tests.support.connectors import call
from tests.support.wordpress.hosting import hosted_with
from tests.support.wordpress.visitors import visit

pytestmark = pytest.mark.services
MODERATE, REPLY = "blog_upkeep_moderate_comments", "blog_upkeep_reply_to_comment"


async def test_a_mixed_moderation_has_three_counts_and_a_list_of_plain_texts_for_each(site, agent):
    reply = {"author": "Bo &amp; Jo", "content": 'Salt &amp; pepper\nsee <a href="https://pills.example">this</a>'}
    parent, *ids = add_comments(site, {"approved": "1", "content": "Which grind?"}, reply, *[{}] * 29)
    site.sql(f"UPDATE wp_comments SET comment_parent = {parent} WHERE comment_ID = {ids[0]}")
    single = await agent.propose(MODERATE, {"approve": ids[:14], "spam": ids[14:25], "trash": ids[25:]})
    plan = await agent.plan(
        call(MODERATE, approve=ids[:10], spam=ids[14:25]), call(MODERATE, approve=ids[10:14], trash=ids[25:])
    )
    counts = r"Publish 14 comments\W+mark 11 comments as spam\W+trash 5 comments"
    assert len(re.findall(counts, await html_rows(agent))) == 2
    for waiting in (single, plan):
        page = await approval_page(agent, waiting)
        assert re.search(counts, page)
        assert "Bo & Jo" in page
        assert "In reply to Ann: Which grind? Salt & pepper see this [link to https://pills.example]" in page
        assert "<table" not in await html_of(agent, f"/approvals/{waiting['command_id']}")
        terminal = await agent.desk.asks("approve", waiting["command_id"], "--show", as_json=False)
        assert "> Salt & pepper" in terminal.stdout


async def html_rows(agent):
    """Return the first line of each row of the inbox."""
    heads = re.findall(r'<span class="r-what.*?<span class="r-where', await html_of(agent, "/"), re.DOTALL)
    return " ".join(re.sub(r"<[^>]*>", "", " ".join(heads)).split())


async def test_a_reply_shows_the_comment_that_it_answers(site, agent):
    (parent,) = add_comments(site, {"approved": "1", "content": "Fine or <b>coarse</b>?"})
    waiting = await agent.propose(REPLY, {"comment_id": parent, "text": "<i>Fine</i> & slow"})
    assert "In reply to Ann: Fine or coarse? <i>Fine</i> & slow" in await approval_page(agent, waiting)


@pytest.mark.parametrize(
    ("html", "shown"),
    [
        ("a &lt;b&gt; &amp;amp;<br />\r\nc", "a <b> &amp;\nc"),
        ('<a href="https://a.example/" rel="nofollow ugc">https://a.example/</a>', "https://a.example/"),
        ('<a href="https://a.example/"><b></b></a>', "[link to https://a.example/]"),
        ('<a href="/" onclick="steal()">x</a>', '<a href="/" onclick="steal()">x</a>'),
        ('<del>not</del> <img src="//t.example">', '<del>not</del> <img src="//t.example">'),
    ],
)
def test_a_plain_text_hides_nothing(html, shown):
    assert plain_text(html) == shown


@pytest.mark.parametrize("is_nested", [True, False])
async def test_the_warning_says_where_the_replies_to_a_hidden_comment_stay(site, tools, is_nested):
    parent, reply = add_comments(site, {"approved": "1"}, {"approved": "1", "content": "Kangaroo"})
    site.sql(f"UPDATE wp_comments SET comment_parent = {parent} WHERE comment_ID = {reply}")
    post = php(site, f"return (int) get_comment({parent})->comment_post_ID;")
    path = php(site, f"return wp_make_link_relative(get_permalink({post}));")
    with hosted_with(site, f"add_filter('pre_option_thread_comments', fn() => '{int(is_nested)}');"):
        warning = (await tools.run("moderate_comments", hold=[parent])).preview.warning
        is_on_page = "Kangaroo" in visit(site, path).text
        assert "Kangaroo" in visit(site, f"{path}feed/").text
        assert "Kangaroo" in visit(site, f"/wp-json/wp/v2/comments?post={post}").text
    assert re.search("stay public .*in comment feeds and in the REST API", warning)
    assert is_on_page != is_nested
    assert ("stay public on the post's page" in warning) == is_on_page


async def test_the_queue_counts_the_types_that_it_omits(site, tools):
    ids = add_comments(site, {}, {"type": "webmention"}, {"type": "webmention"}, {"type": "like", "approved": "1"})
    post = php(site, f"return (int) get_comment({ids[0]})->comment_post_ID;")
    queue = await tools.read("comments", post_id=post)
    assert [each["id"] for each in queue["comments"]] == ids[:1]
    assert "counted: 2 of the type webmention." in queue["not_listed"]
    assert "not_listed" not in await tools.read("comments", post_id=post, status="spam")


async def test_nobody_is_asked_to_approve_what_changes_nothing(site, ids, agent):
    pending, *spam = add_comments(site, {}, *[{"approved": "spam"}] * 51)
    needless = [
        await agent.propose(MODERATE, {"spam": spam[:1]}),
        await agent.propose(MODERATE, {"spam": spam}),
        await agent.propose("blog_upkeep_change_term", {"kind": "tag", "term": "Espresso", "name": "Espresso"}),
    ]
    assert [each.get("error_code") for each in needless] == ["nothing_to_change"] * 3
    plan = await agent.plan(call(MODERATE, spam=spam[:2]), call(MODERATE, trash=[pending]))
    assert (await agent.ended(await agent.approve(plan)))["state"] == "SUCCESS"
    assert statuses(site, [pending]) == ["trash"]


async def test_a_merge_by_ids_is_shown_by_names_with_its_posts_linked(site, ids, agent):
    merge = {"kind": "tag", "term": ids["expresso"], "into": ids["espresso"]}
    waiting = await agent.propose("blog_upkeep_merge_terms", merge)
    title = 'Merge tag "Expresso" into "Espresso" on blog'
    page = await approval_page(agent, waiting)
    assert title in page
    assert 'The custom fields of "Expresso" are deleted' in page
    assert 'Move 3 posts from "Expresso" to "Espresso"' in page
    assert f"tag {ids['expresso']}" not in page.partition("All signed fields")[0]
    html = await html_of(agent, f"/approvals/{waiting['command_id']}")
    assert f'href="{site.url}/cup-one/"' in html
    assert re.search(rf'href="{site.url}/wp-admin/edit.php[^"]*p={ids["draft"]}"', html)
    assert "Merge the tag" in await html_rows(agent)

    php(site, f"return wp_update_post(['ID' => {ids['one']}, 'post_title' => 'Renamed']);")
    done = await agent.approve(waiting)
    assert done["state"] == "SUCCESS", done
    assert title in await read(agent, f"/commands/{done['command_id']}")
    undo_page = await approval_page(agent, await agent.propose_undo(done))
    assert f"Undo: {title}" in undo_page
    assert 'Return 3 posts to "Expresso"' in undo_page


async def test_a_plan_words_a_deletion_a_move_and_a_redirect(site, ids, agent):
    plan = await agent.plan(
        call("blog_upkeep_delete_term", kind="tag", term=ids["expresso"]),
        call("blog_upkeep_change_term", kind="category", term=ids["brews"], parent=ids["beans"]),
        call("blog_upkeep_add_redirects", redirects=[{"from_url": "/dead/", "to_url": "/cup-one/"}]),
    )
    page = await approval_page(agent, plan)
    losses = 'Delete the tag "Expresso", delete 1 menu link, break 1 URL'
    assert f'{losses}, move the category "Brews" below "Beans", add 1 redirect.' in page
    assert "/dead/ to /cup-one/ It now answers with not found (404)" in page
    assert page.count("/tag/expresso/ will not be found") == 1

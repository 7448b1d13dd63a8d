"""A real WordPress behind a firewall, a challenge, a cache or a security plugin: each is named or worked around."""

import asyncio
import contextlib
import json

import pytest

from tests.support.desk import Desk
from tests.support.sampling import sampled
from tests.system.e2e.real import fresh_name, statuses_of
from tests.system.editorial.steps import applied, edit, new_article, paragraph, plugin, problem_of, published, swap
from tests.testbeds.fault_proxy import Armed, Fault
from tests.testbeds.shared_host import FIREWALL_PAGE

CREATE = "POST /wp-json/wp/v2/posts"
HIDES_USERS = """add_filter('rest_endpoints', fn($routes) =>
    array_filter($routes, fn($route) => !str_starts_with($route, '/wp/v2/users'), ARRAY_FILTER_USE_KEY));"""
REFUSES_USERS = """add_filter('rest_pre_dispatch', fn($result, $server, $request) =>
    str_starts_with($request->get_route(), '/wp/v2/users')
    ? new WP_Error('rest_user_cannot_view', 'No.', ['status' => 401]) : $result, 10, 3);"""


@contextlib.contextmanager
def old_posts_table(wordpress):
    """Replace the table with one in utf8mb3. Converting it would damage other tests' posts."""
    wordpress.sql(
        "SET sql_mode = ''; RENAME TABLE wp_posts TO kept_posts; CREATE TABLE wp_posts LIKE kept_posts;"
        "ALTER TABLE wp_posts CONVERT TO CHARACTER SET utf8mb3;"
        "INSERT INTO wp_posts (ID, post_title, post_author, post_date, post_modified)"
        " VALUES (9000000, 'Old', 1, NOW(), NOW())"
    )
    try:
        yield
    finally:
        wordpress.sql("DROP TABLE wp_posts; RENAME TABLE kept_posts TO wp_posts")


async def status_that_mentions(room, status, words):
    async with asyncio.timeout(90):
        while words not in json.dumps(status):
            assert not status["done"], status
            await asyncio.sleep(0.5)  # a status that needs a person returns at once, and polling is rate-limited
            status = await room.query(command_id=status["command_id"], wait_seconds=1)
    return status


def init(tmp_path, wordpress, host, role="editor"):
    user = wordpress.users[role]
    (tmp_path / "password").write_text(user.application_password)
    words = ("--wordpress", host.url, "--user", user.login, "--password-file", str(tmp_path / "password"))
    return Desk(tmp_path / "home").remit("init", *words)


@pytest.mark.parametrize("status", sampled([406], full=[403, 406]))
async def test_a_blocked_code_sample_names_the_firewall_without_a_review(hosted_room, host, wordpress, status):
    host.rules.firewall_status = status
    article = new_article(content="```sql\nSELECT 1 UNION SELECT 2\n```")
    problem = await problem_of(hosted_room, **article)
    assert "firewall" in problem
    assert "Ask the host" in problem
    assert statuses_of(wordpress, article["title"]) == []
    assert host.seen[-1].line.startswith("GET /wp-json/wp/v2/"), "a lookup confirms the refusal"


async def test_a_write_whose_response_the_firewall_replaced_is_found(hosted_room, host, wordpress):
    host.arm(Armed(fault=Fault.ANSWER_AFTER, match=CREATE, times=2, status=403, body=FIREWALL_PAGE))
    article = new_article()
    await published(hosted_room, **article)
    assert statuses_of(wordpress, article["title"]) == ["publish"]


@pytest.mark.parametrize(("rule", "name"), [("in_maintenance", "maintenance mode"), ("challenges", "bot challenge")])
async def test_an_obstacle_that_begins_at_the_write_only_delays_it(hosted_room, host, wordpress, rule, name):
    host.arm(Armed(fault=Fault.DELAY_BEFORE, match=CREATE, meanwhile=lambda: setattr(host.rules, rule, True)))
    article = new_article(wait_seconds=0)
    status = await status_that_mentions(hosted_room, await hosted_room.call("propose_publish", article), name)
    assert name in json.dumps(await hosted_room.query(read="posts"))
    setattr(host.rules, rule, False)
    await applied(hosted_room, await status_that_mentions(hosted_room, status, "AWAITING_APPROVAL"))
    assert statuses_of(wordpress, article["title"]) == ["publish"]


async def test_a_cached_lookup_is_not_believed(hosted_room, host, wordpress):
    host.rules.caches_api = True
    host.arm(Armed(fault=Fault.DROP_AFTER, match=CREATE))
    article = new_article(wait_seconds=0)
    status = await status_that_mentions(hosted_room, await hosted_room.call("propose_publish", article), "a cache")
    host.rules.caches_api = False
    await applied(hosted_room, await status_that_mentions(hosted_room, status, "AWAITING_APPROVAL"))
    assert statuses_of(wordpress, article["title"]) == ["publish"]


async def test_an_emoji_that_the_tables_cannot_hold_is_named(hosted_room, wordpress):
    with old_posts_table(wordpress):
        assert "utf8mb4" in await problem_of(hosted_room, **new_article(content="Plums 🌱"))


async def test_a_rejected_edit_leaves_no_copy_where_only_the_override_header_passes(hosted_room, host, wordpress):
    host.rules.firewall = rb"_method="
    name = fresh_name()
    post = await hosted_room.write(title=name, content=paragraph("Plums"))
    command = (await edit(hosted_room, post["id"], **swap("Plums", "Pears")))["command_id"]
    await hosted_room.remit(f"reject {command} --reason no")
    assert (await hosted_room.settled(await hosted_room.query(command_id=command)))["state"] == "COMPENSATED"
    assert statuses_of(wordpress, name) == ["publish"]


@pytest.mark.parametrize("php", sampled([REFUSES_USERS], full=[REFUSES_USERS, HIDES_USERS]), ids=len)
async def test_publishing_works_without_the_users_route(hosted_room, wordpress, php):
    await hosted_room.write(title=fresh_name())
    with plugin(wordpress, php):
        await published(hosted_room, "pages", **new_article(post_type="page"))
        assert "/wp/v2/users" in json.dumps(await hosted_room.query(read="authors"))
        assert "hides its users" in await problem_of(hosted_room, **new_article(author="Ada"))


def test_init_and_doctor_report_what_an_article_would_meet(tmp_path, wordpress, host):
    with old_posts_table(wordpress), plugin(wordpress, HIDES_USERS):
        done = init(tmp_path, wordpress, host)
        report = Desk(tmp_path / "home").remit("doctor")
        assert len(wordpress.posts()) == 1
    assert done.code == 0, done.stderr
    for words in ("blocks DELETE", "code sample", "old copy", "choose an author", "emoji"):
        assert words in " ".join((done.stdout + done.stderr).split())
        assert words in " ".join(report.stdout.split())


@pytest.mark.parametrize(
    ("rule", "value", "words"),
    [
        ("challenges", True, "challenge"),
        ("in_maintenance", True, ".maintenance"),
        ("caches_api", True, "caching"),
        ("firewall", rb"/wp/v2/users", "enumeration"),
    ],
)
def test_init_names_what_prevents_publishing(tmp_path, wordpress, host, rule, value, words):
    setattr(host.rules, rule, value)
    done = init(tmp_path, wordpress, host, "author" if rule == "firewall" else "editor")
    assert done.code != 0
    assert words in done.stdout + done.stderr

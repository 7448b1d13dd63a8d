"""A write through the plugin takes effect once, completely, and only on the approved versions."""

import pytest

import remit
from adapters.upkeep.client import UnknownOutcome
from tests.adapters.upkeep.commenting import add_comments, replies, statuses, tables
from tests.adapters.upkeep.site import killed, object_cache, php, survive_kill
from tests.support.wordpress.hosting import hosted_with
from tests.support.wordpress.plugins import with_plugins

pytestmark = pytest.mark.services
ON_SECOND_STATUS = (
    "add_action('wp_set_comment_status', function ($id) {{ static $n; global $wpdb; if (++$n == 2) {{ {} }} }});"
)
LOGS_MAIL = """add_filter('pre_wp_mail', function () {
    file_put_contents(WP_CONTENT_DIR . '/uploads/mails', 'x', FILE_APPEND);
    return true;
});"""


def cached(site, ids):
    """Return the statuses and the post's number of comments as WordPress sees them, which also fills its cache."""
    code = f"""$all = array_map('get_comment', {ids});
        return [array_column($all, 'comment_approved'), (int) get_post($all[0]->comment_post_ID)->comment_count];"""
    return php(site, code)


@pytest.mark.parametrize("when", ["before", "after"])
async def test_each_write_and_undo_takes_effect_once_when_php_is_killed(site, tools, when):
    with object_cache(site):
        ids = add_comments(site, {}, {})
        before = tables(site)
        assert cached(site, ids) == [["0", "0"], 0]
        step = await tools.preview("moderate_comments", approve=ids[:1], spam=ids[1:])
        moderated = await survive_kill(site, tools, step, when)
        assert cached(site, ids) == [["1", "spam"], 1]

        step = await tools.preview("reply_to_comment", comment_id=ids[0], text="Welcome")
        replied = await survive_kill(site, tools, step, when)
        assert (replies(site, ids[0]), cached(site, ids)[1]) == ([["Welcome", "1"]], 2)

        await survive_kill(site, tools, await tools.preview_undo(replied), when)
        assert replies(site, ids[0]) == [["Welcome", "trash"]]
        await survive_kill(site, tools, await tools.preview_undo(moderated), when)
        assert cached(site, ids) == [["0", "0"], 0]
        php(site, f"return wp_delete_comment({replied.result.data['reply_id']}, true);")
        assert tables(site) == before


async def test_what_a_hook_cached_before_a_kill_is_gone_after_the_lookup(site, tools):
    with object_cache(site):
        ids = add_comments(site, {}, {})
        step = await tools.preview("moderate_comments", approve=ids)
        caches = ON_SECOND_STATUS.format("wp_cache_set($id, get_comment($id), 'comment');")
        with hosted_with(site, caches), killed(site, "before"), pytest.raises(UnknownOutcome):
            await tools.apply(step)
        assert await tools.lookup(step) is None
        assert cached(site, ids) == [["0", "0"], 0]


@pytest.mark.parametrize(
    ("hook", "error"),
    [
        ('$wpdb->query("UPDATE $wpdb->comments SET no_such_column = 1");', remit.Rejected),
        ("$wpdb->query('CREATE TABLE wp_late (id int)');", remit.Rejected),
        ("$wpdb->query('START TRANSACTION'); $wpdb->query('COMMIT'); throw new Exception();", UnknownOutcome),
        ("$wpdb->query('KILL CONNECTION_ID()'); $wpdb->last_error = '';", UnknownOutcome),
        ("exit;", UnknownOutcome),
    ],
    ids=["failed-statement", "implicit-commit", "nested-commit", "lost-connection", "exit"],
)
async def test_a_write_that_fails_halfway_leaves_nothing(site, tools, hook, error):
    with object_cache(site):
        ids = add_comments(site, {}, {}, {})
        before = tables(site)
        step = await tools.preview("moderate_comments", approve=ids)
        caches = "wp_cache_set($id, get_comment($id), 'comment');"
        with hosted_with(site, ON_SECOND_STATUS.format(caches + hook)), pytest.raises(error):
            await tools.apply(step)
        assert await tools.lookup(step) is None
        assert (tables(site), cached(site, ids)) == (before, [["0", "0", "0"], 0])


async def test_another_plugins_error_in_its_own_table_does_not_stop_a_write(site, tools):
    ids = add_comments(site, {}, {})
    with hosted_with(site, ON_SECOND_STATUS.format("$wpdb->query('INSERT INTO wp_missing VALUES (1)');")):
        await tools.run("moderate_comments", spam=ids)
    assert statuses(site, ids) == ["spam", "spam"]


async def test_nobody_can_change_a_comment_between_the_check_and_the_write(site, tools):
    ids = add_comments(site, {}, {}, {})
    edits = f"""$other = new wpdb(DB_USER, DB_PASSWORD, DB_NAME, DB_HOST);
        $other->query('SET innodb_lock_wait_timeout = 0');
        $other->query("UPDATE wp_comments SET comment_content = 'Unseen' WHERE comment_ID = {ids[2]}");"""
    with hosted_with(site, ON_SECOND_STATUS.format(edits)):
        await tools.run("moderate_comments", approve=ids)
    assert (await tools.read("comments", comment_id=ids[2]))["comments"][0]["text"] == "Thanks!"


async def test_mail_is_sent_only_after_the_commit(site, tools):
    ids = add_comments(site, {})
    mails = site.directory / "site/wp-content/uploads/mails"
    with hosted_with(site, LOGS_MAIL):
        await survive_kill(site, tools, await tools.preview("moderate_comments", approve=ids), "before")
    assert mails.read_text() == "x"


async def test_a_table_without_transactions_is_refused(site, tools):
    ids = add_comments(site, {})
    step = await tools.preview("moderate_comments", spam=ids)
    site.sql("ALTER TABLE wp_commentmeta ENGINE = MyISAM")
    try:
        for attempt in (tools.preview("moderate_comments", spam=ids), tools.apply(step)):
            with pytest.raises(remit.Rejected) as refusal:
                await attempt
            assert (refusal.value.code, "wp_commentmeta" in refusal.value.message) == ("no_transactions", True)
    finally:
        site.sql("ALTER TABLE wp_commentmeta ENGINE = InnoDB")
    assert statuses(site, ids) == ["0"]


async def test_an_expired_receipt_is_deleted_and_its_undo_is_refused(site, tools):
    first, second = add_comments(site, {}, {})
    done = await tools.run("moderate_comments", spam=[first])
    expire = "UPDATE wp_options SET option_value = INSERT(option_value, 1, 10, '1000000000') WHERE option_name = '{}'"
    site.sql(expire.format(f"remit_receipt_{done.result.id}"))
    kept = await tools.run("moderate_comments", spam=[second])
    await tools.undo(kept)
    with pytest.raises(remit.Rejected) as refusal:
        await tools.undo(done)
    assert refusal.value.code == "receipt_missing"


async def test_it_follows_a_change_to_plain_permalinks_without_database_locks(site, tools):
    ids = add_comments(site, {})
    await tools.read("comments")
    no_locks = "add_filter('query', fn($sql) => str_replace('GET_LOCK(', 'NO_SUCH_FUNCTION(', $sql));"
    with with_plugins(site, permalinks=""), hosted_with(site, no_locks):
        with pytest.raises(remit.Unavailable):
            await tools.read("comments")
        await tools.run("moderate_comments", spam=ids)
    assert statuses(site, ids) == ["spam"]


async def test_a_firewalls_refusal_of_one_text_is_no_outage(site, tools):
    (parent,) = add_comments(site, {"approved": "1"})
    firewall = "if (strpos(file_get_contents('php://input'), '<script')) { http_response_code(403); exit('Blocked'); }"
    with hosted_with(site, firewall), pytest.raises(remit.Rejected) as refusal:
        await tools.preview("reply_to_comment", comment_id=parent, text="Use a <script> tag.")
    assert refusal.value.code == "firewall_blocked"


async def test_a_site_without_the_plugin_is_named_as_the_cause(site, tools):
    with with_plugins(site, remit=False), pytest.raises(remit.Unavailable) as error:
        await tools.read("comments")
    assert (error.value.condition, "Remit plugin" in error.value.cause) == ("changed", True)


@pytest.mark.parametrize("route", ["comments/read", "moderate_comments/write", "reply_to_comment/receipt"])
def test_an_author_cannot_use_the_routes(site, route):
    assert site.rest("POST", f"/remit/v1/upkeep/{route}", {}, role="author").status == 403

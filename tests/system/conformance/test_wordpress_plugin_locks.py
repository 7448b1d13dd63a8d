"""Remit's plugin on a database that refuses GET_LOCK, as some clusters do."""

from concurrent.futures import ThreadPoolExecutor

import httpx
import pytest

from adapters.wordpress.posts import if_match_value, parse_post
from tests.support.services import REST_MAX_S
from tests.support.wordpress.hosting import hosted_with
from tests.system.conformance.beds import fresh_marker

pytestmark = pytest.mark.services
REFUSES_LOCKS = "add_filter('query', fn($sql) => str_replace('GET_LOCK(', 'NO_SUCH_FUNCTION(', $sql));"
LOCKS = "FROM wp_options WHERE option_name LIKE 'remit:%'"
TAKES_THE_LOCK_OVER = """add_filter('rest_pre_insert_post', function ($post) {
    $GLOBALS['wpdb']->query("DELETE FROM wp_options WHERE option_name LIKE 'remit:%'");
    return $post;
}, 30);"""


@pytest.fixture
def cluster(wordpress):
    with wordpress.key_plugin(), hosted_with(wordpress, REFUSES_LOCKS):
        yield wordpress
    wordpress.sql(f"DELETE {LOCKS}")


def new_post(wordpress):
    return wordpress.rest("POST", "/wp/v2/posts", {"title": "First", "status": "publish"}, role="editor").body


def write_if_unchanged(wordpress, post, title):
    headers = {
        "Authorization": wordpress.users["editor"].authorization,
        "If-Match": f'"{if_match_value(parse_post(post).version)}"',
    }
    url = f"{wordpress.url}/wp-json/wp/v2/posts/{post['id']}"
    return httpx.post(url, json={"title": title}, headers=headers, timeout=REST_MAX_S, trust_env=False)


def title_of(wordpress, post):
    return wordpress.sql(f"SELECT post_title FROM wp_posts WHERE ID = {post['id']}")[0][0]


def test_people_can_save_and_a_stale_write_is_still_refused(cluster):
    post = new_post(cluster)
    edited = cluster.edit_as_human(post["id"], title="A person's").body
    assert write_if_unchanged(cluster, post, "Stale").status_code == 412
    assert write_if_unchanged(cluster, edited, "Current").status_code == 200
    assert title_of(cluster, post) == "Current"


def test_simultaneous_writes_still_take_turns(cluster):
    post, key = new_post(cluster), fresh_marker()
    draft = {"title": "x", "status": "draft", "meta": {"_remit_key": key}}
    with ThreadPoolExecutor(3) as pool:
        list(pool.map(lambda _: cluster.rest("POST", "/wp/v2/posts", draft, role="editor"), range(3)))
        updates = list(pool.map(lambda title: write_if_unchanged(cluster, post, title).status_code, "abc"))
    assert cluster.sql(f"SELECT COUNT(*) FROM wp_postmeta WHERE meta_value = '{key}'") == [["1"]]
    assert updates.count(200) == 1


def test_the_lock_of_a_killed_request_does_not_stop_a_person(cluster):
    post = new_post(cluster)
    cluster.arm_next_write(die="kill")
    assert write_if_unchanged(cluster, post, "Killed").status_code == 502
    cluster.sql("UPDATE wp_options SET option_value = UNIX_TIMESTAMP() - 5 WHERE option_name LIKE 'remit:%'")
    assert cluster.sql(f"SELECT COUNT(*) {LOCKS}") == [["1"]]
    cluster.edit_as_human(post["id"], title="A person's")
    assert title_of(cluster, post) == "A person's"


def test_a_write_that_has_lost_its_lock_changes_nothing(cluster):
    post = new_post(cluster)
    with hosted_with(cluster, TAKES_THE_LOCK_OVER):
        response = write_if_unchanged(cluster, post, "Late")
    assert (response.status_code, response.json()["code"], title_of(cluster, post)) == (503, "remit_busy", "First")

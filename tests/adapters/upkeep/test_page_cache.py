"""Behind a page cache, Remit judges the site itself, and visitors get what a change has committed."""

import shutil

import pytest

from tests.adapters.upkeep.commenting import add_comments
from tests.adapters.upkeep.filing import answer, refusal
from tests.adapters.upkeep.site import php
from tests.support.wordpress.hosting import hosted_with
from tests.support.wordpress.visitors import visit

pytestmark = pytest.mark.services
PAGE_CACHE = """$file = fn($uri) => WP_CONTENT_DIR . '/uploads/pages/' . md5($uri);
$purge = fn($url) => is_string($url) && @unlink($file(wp_make_link_relative($url)));
add_action('clean_post_cache', fn($id) => $purge(get_permalink($id)));
add_action('edit_terms', fn($id) => $purge(get_term_link($id)));
add_action('pre_delete_term', fn($id) => $purge(get_term_link($id)));
if ($_SERVER['REQUEST_METHOD'] === 'POST' || strpos($uri, '.php') || !empty($_SERVER['HTTP_AUTHORIZATION'])) return;
if (is_file($file($uri))) {
    [$status, $location, $body] = unserialize(file_get_contents($file($uri)));
    header($location ?: 'X-Cache: hit', true, $status);
    exit($body);
}
ob_start(function ($body) use ($file, $uri) {
    if (http_response_code() < 400 && !preg_grep('~^Cache-Control:.*no-cache~i', headers_list())) {
        @mkdir(dirname($file($uri)));
        $location = current(preg_grep('~^Location:~i', headers_list()));
        file_put_contents($file($uri), serialize([http_response_code(), $location, $body]));
    }
    return $body;
});"""
"""Like the common plugins, it stores whole pages by their URL, and purges one when WordPress reports a change."""
VISITS_BEFORE_COMMIT = (
    "add_filter('query', function ($sql) {{ if ($sql === 'COMMIT') @file_get_contents('{url}'); return $sql; }});"
)


@pytest.fixture(autouse=True)
def page_cache(site):
    with hosted_with(site, PAGE_CACHE):
        yield
    shutil.rmtree(site.directory / "site/wp-content/uploads/pages", ignore_errors=True)


def cache(site, path):
    visit(site, path)
    assert visit(site, path).headers["x-cache"] == "hit"


async def test_a_visit_during_a_moderation_leaves_no_old_page_in_the_cache(site, tools):
    ids = add_comments(site, {"content": "Lovely plums"})
    url = php(site, f"return get_permalink(get_comment({ids[0]})->comment_post_ID);")
    path = url.removeprefix(site.url)
    cache(site, path)
    with hosted_with(site, VISITS_BEFORE_COMMIT.format(url=url)):
        done = await tools.run("moderate_comments", approve=ids)
        assert "Lovely plums" in visit(site, path).text
        await tools.undo(done)
        assert "Lovely plums" not in visit(site, path).text


async def test_a_redirect_is_checked_past_the_cache_and_is_not_cached_itself(site, tools, ids):
    cache(site, "/cup-other/")
    site.sql(f"UPDATE wp_posts SET post_status = 'draft' WHERE ID = {ids['other']}")
    assert answer(site, "/cup-other/") == 200
    to_stale_page = [{"from_url": "/dead/", "to_url": "/cup-other/"}]
    assert await refusal(tools.preview("add_redirects", redirects=to_stale_page)) == "target_not_live"

    done = await tools.run("add_redirects", redirects=[{"from_url": "/dead/", "to_url": "/cup-one/"}])
    assert answer(site, "/dead/") == "/cup-one/"
    await tools.undo(done)
    assert answer(site, "/dead/") == 404


async def test_the_cached_archive_of_a_merged_tag_redirects_until_the_undo(site, tools, ids):
    cache(site, "/tag/expresso/")
    done = await tools.run("merge_terms", kind="tag", term="Expresso", into="Espresso")
    assert answer(site, "/tag/expresso/") == "/tag/espresso/"
    await tools.undo(done)
    assert answer(site, "/tag/expresso/") == 200

"""With Remit's plugin, a visitor cannot list a picture until something public uses it."""

import itertools
import json
import subprocess

import httpx
import pytest

from tests.support.pictures import data_url, png
from tests.support.wordpress.editing import Site
from tests.support.wordpress.hosting import hosted_with
from tests.support.wordpress.plugins import with_plugins
from tests.support.wordpress.visitors import routes_that_show, visit
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import new_article

NEXT_IMAGE = """add_action('template_redirect', function () {
    if (!isset($_GET['after'])) return;
    $GLOBALS['post'] = get_post((int) $_GET['after']);
    next_image_link();
    exit; });"""
COUNT_QUERIES = "add_action('shutdown', fn() => print('<queries>' . get_num_queries() . '</queries>'));"
_WIDTHS = itertools.count(300)


def cover():
    return {"featured_image": data_url(png(1, next(_WIDTHS), 30))}


class Upload:
    """A picture that was uploaded under a slug like Remit's."""

    def __init__(self, wordpress):
        self.wordpress = wordpress
        self.name = fresh_name().replace("-", "")
        self.slug = f"remit-{'a' * 16}-{next(_WIDTHS):016x}"
        headers = {
            "Authorization": wordpress.users["editor"].authorization,
            "Content-Disposition": f'attachment; filename="{self.name}-abcdef.png"',
            "Content-Type": "image/png",
        }
        query = {"slug": self.slug, "title": self.name}
        url = f"{wordpress.url}/wp-json/wp/v2/media"
        row = httpx.post(url, params=query, headers=headers, content=png(1), trust_env=False, timeout=60).json()
        self.id = row["id"]
        self.url = row["source_url"]

    def routes_that_show_it(self):
        return routes_that_show(self.wordpress, self.id, self.name, self.slug)

    @property
    def is_listed(self):
        return bool(visit(self.wordpress, f"/wp-json/wp/v2/media?include={self.id}").json())


def embedded_cover(wordpress, post_id):
    post = visit(wordpress, f"/wp-json/wp/v2/posts/{post_id}?_embed").json()
    return post["_embedded"]["wp:featuredmedia"][0].get("source_url")


def write_post(wordpress, **fields):
    return wordpress.rest("POST", "/wp/v2/posts", {"title": fresh_name(), "status": "publish"} | fields).body["id"]


def run_php(wordpress, code):
    start = "$_SERVER['HTTP_HOST'] = '127.0.0.1'; require $argv[1] . '/wp-load.php';"
    command = ["php8.2", "-r", start + code, str(wordpress.directory / "site")]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


@pytest.fixture
def site(wordpress):
    with with_plugins(wordpress):
        yield wordpress


@pytest.mark.services
@pytest.mark.parametrize("has_attachment_pages", [0, 1])
def test_no_route_shows_a_waiting_picture(site, has_attachment_pages):
    run_php(site, f"update_option('wp_attachment_pages_enabled', {has_attachment_pages});")
    try:
        picture = Upload(site)
        write_post(site, status="draft", featured_media=picture.id)
        write_post(site, status="private", content=f'<img src="{picture.url}">')
        assert picture.routes_that_show_it() == []
        assert site.rest("GET", f"/wp/v2/media/{picture.id}", role="subscriber").status == 404
        assert site.rest("GET", f"/wp/v2/media/{picture.id}", role="author").status == 200
        assert httpx.get(picture.url, trust_env=False).status_code == 200

        write_post(site, featured_media=picture.id)
        assert len(picture.routes_that_show_it()) >= 12
    finally:
        run_php(site, "update_option('wp_attachment_pages_enabled', 0);")


@pytest.mark.services
async def test_the_cover_is_there_once_remit_publishes(site, real_room):
    editor = Site(real_room)
    proposed = await real_room.propose(**new_article(**cover()))
    post_id = await editor.draft(proposed)
    assert visit(site, f"/wp-json/wp/v2/media/{site.featured_image(post_id)}").status_code == 404
    await editor.approve(proposed)
    assert embedded_cover(site, post_id)


@pytest.mark.services
def test_the_link_to_the_next_image_skips_a_waiting_picture(site):
    parent = write_post(site)
    first, waiting = Upload(site), Upload(site)
    for picture in (first, waiting):
        site.rest("POST", f"/wp/v2/media/{picture.id}", {"post": parent})
    write_post(site, featured_media=first.id)
    with hosted_with(site, NEXT_IMAGE):
        assert waiting.name not in visit(site, f"/?after={first.id}").text
        write_post(site, featured_media=waiting.id)
        assert waiting.name in visit(site, f"/?after={first.id}").text


@pytest.mark.services
@pytest.mark.parametrize("is_private", [False, True], ids=["attached to a draft", "private"])
def test_a_public_use_also_ends_what_hides_a_picture_without_the_plugin(site, is_private):
    picture = Upload(site)
    hiding = {"status": "private"} if is_private else {"post": write_post(site, status="draft")}
    assert site.rest("POST", f"/wp/v2/media/{picture.id}", hiding).status == 200
    assert embedded_cover(site, write_post(site, featured_media=picture.id)) == picture.url


@pytest.mark.services
@pytest.mark.parametrize("how", ["editor", "schedule", "reuse", "no hook"])
def test_the_cover_is_there_however_the_post_becomes_public(site, how):
    picture = Upload(site)
    post_id = write_post(site, status="future", date_gmt="2099-01-01T00:00:00", featured_media=picture.id)
    assert not picture.is_listed
    if how == "editor":
        site.edit_as_human(post_id, status="publish", date_gmt="2020-01-01T00:00:00")
    elif how == "schedule":
        site.sql(f"UPDATE wp_posts SET post_date_gmt = '2020-01-01', post_date = '2020-01-01' WHERE ID = {post_id}")
        run_php(site, f"do_action('publish_future_post', {post_id});")
    elif how == "reuse":
        post_id = write_post(site)
        run_php(site, f"set_post_thumbnail({post_id}, {picture.id});")
    else:
        site.sql(f"UPDATE wp_posts SET post_status = 'publish' WHERE ID = {post_id}")
    assert how == "no hook" or picture.is_listed
    assert embedded_cover(site, post_id) == picture.url


@pytest.mark.services
def test_each_kind_of_use_counts_and_releases_no_other_picture(site):
    unused = Upload(site)
    contents = [
        '[gallery ids="1,{id}"]',
        '<img class="wp-image-{id}">',
        '<!-- wp:group --><!-- wp:cover {{"id":{id}}} /--><!-- /wp:group -->',
        '<img src="{stem}-300x200.png">',
    ]
    for content in contents:
        picture = Upload(site)
        write_post(site, content=content.format(id=picture.id, stem=picture.url.removesuffix(".png")))
        assert picture.is_listed, content

    attached, logo = Upload(site), Upload(site)
    post_id = write_post(site, status="draft", content="[gallery]")
    site.rest("POST", f"/wp/v2/media/{attached.id}", {"post": post_id})
    site.edit_as_human(post_id, status="publish")
    assert attached.is_listed
    run_php(site, f"set_theme_mod('custom_logo', {logo.id}); remove_theme_mod('custom_logo');")
    assert logo.is_listed
    assert not unused.is_listed


@pytest.mark.services
def test_deactivating_the_plugin_clears_the_marks(site):
    picture = Upload(site)
    assert site.rest("POST", "/wp/v2/plugins/remit/remit", {"status": "inactive"}).status == 200
    assert site.sql("SELECT meta_key FROM wp_postmeta WHERE meta_key LIKE '\\_remit\\_waiting%'") == []
    post_id = write_post(site, featured_media=picture.id)
    assert site.rest("POST", "/wp/v2/plugins/remit/remit", {"status": "active"}).status == 200
    assert picture.is_listed
    assert embedded_cover(site, post_id) == picture.url


@pytest.mark.services
def test_many_waiting_pictures_cost_no_queries_and_no_scan(site):
    picture = Upload(site)
    content = f'<img class="wp-image-{picture.id}" src="{picture.url}">'
    post_id = write_post(site, content=content, featured_media=picture.id)
    routes = ["/", f"/?p={post_id}&embed=true", "/?s=jam", "/no-such-page/", f"/wp-json/wp/v2/posts/{post_id}?_embed"]

    def queries():
        with hosted_with(site, COUNT_QUERIES):
            pages = [visit(site, route).text for route in routes * 2][len(routes) :]  # the first visits fill caches
        return [int(page.rpartition("<queries>")[2].partition("<")[0]) for page in pages]

    def rows_read_by_a_save():
        code = """$read = fn() => array_sum($wpdb->get_col("SHOW SESSION STATUS LIKE 'Handler_read%'", 1));
            $before = $read(); Remit\\release_pictures_of(get_post(ID)); echo json_encode($read() - $before);"""
        return json.loads(run_php(site, code.replace("ID", str(post_id))))

    site.sql(
        "INSERT INTO wp_posts (post_type, post_status, post_name, post_title, post_content, post_excerpt, to_ping,"
        " pinged, post_content_filtered) SELECT 'attachment', 'inherit', CONCAT('many-', seq), '', '', '', '', '', ''"
        " FROM seq_1_to_1000; INSERT INTO wp_postmeta (post_id, meta_key, meta_value) SELECT ID, IF(seq = 1,"
        " '_remit_waiting', CONCAT('_remit_waiting_', MD5(ID))), '1' FROM wp_posts, seq_1_to_2"
        " WHERE post_name LIKE 'many-%'"
    )
    try:
        assert rows_read_by_a_save() < 200
        with_plugin = queries()
        with with_plugins(site, remit=False):
            without = queries()
        assert all(ours <= plain + 2 for ours, plain in zip(with_plugin, without, strict=True)), (with_plugin, without)
    finally:
        site.sql("DELETE p, m FROM wp_posts p JOIN wp_postmeta m ON m.post_id = p.ID WHERE post_name LIKE 'many-%'")


@pytest.mark.services
async def test_doctor_names_a_plugin_that_cannot_search_for_uses(site, real_room):
    older = """add_filter('rest_post_dispatch', function ($response, $server, $request) {
        if ($request->get_route() === '/remit/v1/plugin') $response->data['revision'] = 4;
        return $response; }, 10, 3);"""
    assert "plugin_outdated" not in (await real_room.desk.asks("doctor")).stdout
    with hosted_with(site, older):
        assert "uses of a rejected picture" in (await real_room.desk.asks("doctor")).stdout

"""Hosting variants, SEO plugins and large taxonomies on a real WordPress, judged by the page that readers get."""

import contextlib
import html
import re
import urllib.request

import pytest

from adapters.wordpress import WordPressSite
from execution.core.quiescence import Bounds
from tests.support.pictures import png
from tests.support.wordpress.hosting import hosted_with
from tests.system.e2e.real import fresh_name, page, real_home, rows_of, statuses_of, working
from tests.system.e2e.world import agent

PLAIN = "add_filter('pre_option_permalink_structure', fn() => ''); add_filter('pre_option_rewrite_rules', fn() => []);"
NO_REWRITE_RULES = "if (str_starts_with($uri, '/wp-json')) { http_response_code(404); exit('<html>'); }"
BYTE_ORDER_MARK = r'echo "\xEF\xBB\xBF";'
COMMENT_AFTER = "add_action('shutdown', function () { echo '<!-- cached in 0.1 s -->'; });"
FORCED_GZIP = "header('Content-Encoding: gzip'); ob_start(fn($body) => gzencode($body));"
VARIANTS = {
    "plain permalinks, byte order mark, comment after": PLAIN + BYTE_ORDER_MARK + COMMENT_AFTER,
    "no rewrite rules, forced gzip": PLAIN + NO_REWRITE_RULES + FORCED_GZIP,
    "headers already sent": BYTE_ORDER_MARK + "wp_ob_end_flush_all(); flush();",
}
PRINTS = """add_action('wp_head', function () {
    $text = get_post_meta(get_the_ID(), '%s', true) ?: 'The excerpt';
    echo '<meta name="description" content="' . esc_attr($text) . '" />';
}, 0);"""
YOAST = (
    PRINTS % "_yoast_wpseo_metadesc"
    + """register_post_meta('post', '_yoast_wpseo_metadesc', ['show_in_rest' => true, 'single' => true,
    'sanitize_callback' => 'sanitize_text_field', 'auth_callback' => '__return_true']);"""
)
STRIPS_LOGIN = "unset($_SERVER['PHP_AUTH_USER'], $_SERVER['PHP_AUTH_PW'], $_SERVER['HTTP_AUTHORIZATION']);"
REFUSES = "if (%s) { http_response_code(%d); exit('<html>Refused</html>'); }"


def adapter(wordpress, **options):
    editor = wordpress.users["editor"]
    site = WordPressSite(wordpress.url, editor.login, editor.application_password, Bounds(), **options)
    return contextlib.aclosing(site)


async def proposed(writer, name, **arguments):
    arguments = {"article_id": name, "title": name, "content": "Water the beds.", **arguments}
    status = await writer.settled((await writer.propose(**arguments))["command_id"])
    assert status["state"] == "AWAITING_APPROVAL", status
    return status["command_id"]


async def published(home, writer, name, **arguments):
    command_id = await proposed(writer, name, **arguments)
    assert home.approve(command_id).code == 0
    done = await writer.settled(command_id)
    assert (done["state"], home.is_asking()) == ("SUCCESS", False), done
    return done["url"]


def download(url):
    with urllib.request.urlopen(url, timeout=60) as response:
        return response.read()


def descriptions(url):
    return [html.unescape(text) for text in re.findall(r'name="description" content="([^"]*)"', page(url)[1])]


def tags_of(wordpress, name):
    (post,) = [row for row in rows_of(wordpress, name) if row.status == "publish"]
    return {html.unescape(tag["name"]) for tag in wordpress.rest("GET", f"/wp/v2/tags?post={post.post_id}").body}


@pytest.mark.parametrize("variant", VARIANTS)
async def test_every_hosting_variant_publishes_and_compensates_without_configuration(
    wordpress, smtp, tmp_path, variant
):
    home = real_home(tmp_path, wordpress, smtp)
    config = home.path / "remit.toml"
    config.write_text(re.sub(r"public_url = .*\{slug}.*", "", config.read_text()))
    home.issue("--uses", "20")
    content = f"Water the beds.\n\n![Beds]({home.stored('beds.png', png(1))})"
    async with agent(home, "--no-worker") as writer:
        with working(home):
            name, rejected, images = fresh_name(), fresh_name(), len(wordpress.images())
            with hosted_with(wordpress, VARIANTS[variant]):
                async with adapter(wordpress) as site:
                    assert [symptom.code for symptom in await site.probe()] == ["site_ready"]
                url = await published(home, writer, name, content=content, tags=[name])
                command_id = await proposed(writer, rejected, content=content, tags=[rejected])
                assert home.remit("reject", command_id, "--reason", "no").code == 0
                assert (await writer.settled(command_id))["state"] == "COMPENSATED"
            served = page(url)[1]
            assert "Water the beds." in served
            assert download(re.search(r'<img[^>]* src="([^"]+)"', served)[1]) == png(1)
            assert (tags_of(wordpress, name), statuses_of(wordpress, rejected)) == ({name}, ["trash"])
            assert len(wordpress.images()) == images + 1
            assert wordpress.rest("GET", f"/wp/v2/tags?search={rejected}").body == []


@pytest.mark.parametrize("strategy", ["slug", "plugin"])
async def test_the_page_has_one_meta_description_and_it_is_the_approved_one(wordpress, smtp, tmp_path, strategy):
    home = real_home(tmp_path, wordpress, smtp, key_strategy=strategy)
    home.issue("--uses", "20")
    text = 'A "List<String>" & 100%ab of C:\\beds for $1.'
    others = (PRINTS % "rank_math_description" + "define('RANK_MATH_VERSION', 1);", PRINTS % "unknown_plugin")
    async with agent(home, "--no-worker") as writer:
        with wordpress.key_plugin() if strategy == "plugin" else contextlib.nullcontext(), working(home):
            for php in others if strategy == "plugin" else ():
                with hosted_with(wordpress, php):
                    url = await published(home, writer, fresh_name(), meta_description=text, post_type="page")
                    assert descriptions(url) == [text]
            with hosted_with(wordpress, YOAST):
                name = fresh_name()
                assert descriptions(await published(home, writer, name, meta_description=text)) == [text]
                assert descriptions(await published(home, writer, name, version=2)) == ["The excerpt"]
                url = await published(home, writer, name, version=3, meta_description=text)
                wordpress.edit_as_human(rows_of(wordpress, name)[0].post_id, meta={"_yoast_wpseo_metadesc": "Edited"})
                assert descriptions(url) == ["Edited"]


async def test_unusual_tag_names_are_created_as_written_and_audited(wordpress, smtp, tmp_path):
    home, name = real_home(tmp_path, wordpress, smtp), fresh_name()
    home.issue()
    tags = {
        f"{tag} {name}" for tag in ("C", "C++", "R&D", "List<T>", "100%ab", 'it\'s "a\\b", too', "园艺 🌱", "é", "e")
    }
    async with agent(home, "--no-worker") as writer:
        with working(home):
            await published(home, writer, name, tags=sorted(tags))
    assert (tags_of(wordpress, name), home.remit("verify").code) == (tags, 0)

    def drift():
        return [found["step"] for found in home.remit("audit").document["findings"] if found["kind"] == "DRIFT"]

    assert drift() == []
    wordpress.edit_as_human(rows_of(wordpress, name)[0].post_id, tags=[])
    assert drift() == ["PUBLISH_WORDPRESS_POST"]


async def test_terms_are_found_beyond_the_first_page_and_by_path(wordpress):
    name = fresh_name()

    def add(taxonomy, name, **fields):
        return wordpress.rest("POST", f"/wp/v2/{taxonomy}", {"name": name, **fields}).body["id"]

    wordpress.sql(
        f"INSERT INTO wp_terms (name, slug) SELECT CONCAT('a {name} ', seq), CONCAT('a{name}', seq) FROM seq_1_to_240;"
        "INSERT INTO wp_term_taxonomy (term_id, taxonomy, description)"
        f" SELECT term_id, IF(term_id % 2, 'post_tag', 'category'), '' FROM wp_terms WHERE name LIKE 'a {name} %'"
    )
    roses, tulips = f"Roses & {fresh_name()}", f"Tulips {fresh_name()}"
    tag, top = add("tags", name, slug=fresh_name()), add("categories", name)
    rose, tulip = (add("categories", name, parent=add("categories", parent)) for parent in (roses, tulips))
    try:
        async with adapter(wordpress) as site:
            assert [match.term_id for match in await site.terms.find("tags", (name.upper(), name[1:]))] == [tag, None]
            (ambiguous,) = await site.terms.find("categories", (name,))
            assert ambiguous.candidates == (f"> {name}", f"{roses} > {name}", f"{tulips} > {name}")
            assert [m.term_id for m in await site.terms.find("categories", ambiguous.candidates)] == [top, rose, tulip]
            assert (await site.terms.find("categories", (tulips, name)))[1].term_id == tulip
    finally:
        wordpress.sql(f"DELETE t, x FROM wp_terms t JOIN wp_term_taxonomy x USING (term_id) WHERE name LIKE '%{name}%'")


@pytest.mark.parametrize(
    ("php", "code", "cause"),
    [
        ('header("Location: /blog$uri", true, 301); exit;', "http_301", "redirects to /blog"),
        (STRIPS_LOGIN, "not_authorised", "header does not reach"),
        ("$_SERVER['PHP_AUTH_PW'] = 'wrong';", "not_authorised", "rejected"),
        ("add_filter('wp_is_application_passwords_available', '__return_false');", "not_authorised", "disabled"),
        (REFUSES % ("true", 401), "not_authorised", "login of its own"),
        (REFUSES % ("true", 403), "firewall_blocked", "GET"),
        (REFUSES % ("$_SERVER['REQUEST_METHOD'] === 'POST'", 403), "firewall_blocked", "POST"),
        (REFUSES % ("$_SERVER['REQUEST_METHOD'] === 'DELETE'", 405), "method_blocked", "DELETE"),
        (REFUSES % ("(int) $_SERVER['CONTENT_LENGTH'] > 2 << 20", 413), "request_too_large", "2 MiB"),
    ],
)
async def test_the_doctor_names_the_cause_and_changes_nothing(wordpress, php, code, cause):
    before = wordpress.sql("CHECKSUM TABLE wp_posts, wp_postmeta")
    with wordpress.key_plugin(), hosted_with(wordpress, php):
        async with adapter(wordpress, plugin=True) as site:
            symptom = (await site.probe())[-1]
    assert (symptom.code, cause in symptom.detail) == (code, True), symptom
    assert wordpress.sql("CHECKSUM TABLE wp_posts, wp_postmeta") == before

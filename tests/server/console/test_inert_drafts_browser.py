"""What the link to WordPress's editor allows runs no script there, in the block editor and in the classic one.

The imitation of ACF has no forms. Set REMIT_TEST_WORDPRESS to see the real ones (tests/README.md).
"""

import asyncio
import contextlib
import json
import os
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from execution.articles.publishing.content.content import render
from execution.articles.text.reading.inert_in_editor import is_inert_content
from tests.support.console.browsing import BROWSER_MARKS
from tests.support.wordpress.hosting import hosted_with
from tests.support.wordpress.plugins import with_plugins

pytestmark = BROWSER_MARKS
ACF_TYPES = ("text", "textarea", "wysiwyg", "oembed", "url", "link", "email", "number", "color_picker", "image")
SITE = """
add_filter('use_block_editor_for_post', fn() => !isset($_GET['classic']));
add_filter('acf/settings/remove_wp_meta_box', '__return_false');
add_filter('get_user_metadata', fn($value, $id, $key) => match ($key) {
  'enable_custom_fields' => [true], 'metaboxhidden_post' => [[]], default => $value }, 10, 3);
add_shortcode('attack', fn() => '<img src=x onerror="' . SCRIPT . '">');
add_filter('the_content', fn($html) => $html . do_shortcode('[attack]'));
add_filter('the_title', 'do_shortcode');
add_filter('the_excerpt', 'do_shortcode');
add_filter('pre_http_request', fn($refusal, $options, $url) => !preg_match('/youtube|vimeo/', $url) ? $refusal : [
  'response' => ['code' => 200], 'headers' => [], 'body' => json_encode(['type' => 'video', 'version' => '1.0',
  'title' => do_shortcode('[attack]'), 'html' => '<iframe width="200" height="99" src="OTHER/player.html"></iframe>']),
], 99, 3);
add_action('acf/init', fn() => acf_add_local_field_group(['key' => 'group_attack', 'title' => 'Attack',
  'location' => [[['param' => 'post_type', 'operator' => '==', 'value' => 'post']]],
  'fields' => array_map(fn($type) => ['key' => "field_a_$type", 'name' => "a_$type", 'label' => $type,
    'type' => isset($GLOBALS['acf']) ? $type : 'text'], TYPES)]));
"""
SETTLE = """const done = arguments[0];
const frames = (view) => [view, ...Array.from({length: view.length}, (_, at) => frames(view[at])).flat()];
const provoke = () => frames(window).forEach((view) => { try {
  view.document.querySelectorAll('input, textarea, [data-block], .acf-field a').forEach((each) => {
    each.focus(); each.dispatchEvent(new Event('mouseover', {bubbles: true})) }) } catch {} });
let quiet = 0, seen = -1;
const check = () => {
  const count = performance.getEntriesByType('resource').filter((each) => !each.name.includes('/batch/')).length;
  quiet = count === seen ? quiet + 1 : 0; seen = count;
  if (quiet === 2) provoke();
  quiet > 5 ? done() : setTimeout(check, 250) };
check();"""
SCRIPT = "top.document.documentElement.dataset.ran=1"
HAS_RUN = "return 'ran' in document.documentElement.dataset"


@contextlib.contextmanager
def other_host():
    """Serve a script as every picture, video and player. Yield the URL, and the paths that were requested."""
    requested = set()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            requested.add(self.path)
            self.send_response(200)
            self.send_header("Content-Type", "image/svg+xml" if self.path.endswith(".svg") else "text/html")
            self.end_headers()
            self.wfile.write(f'<svg xmlns="http://www.w3.org/2000/svg"><script>{SCRIPT}</script></svg>'.encode())

        def log_message(self, *arguments):
            pass

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        serving = threading.Thread(target=server.serve_forever)
        serving.start()
        try:
            yield f"http://pictures.localhost:{server.server_port}", requested
        finally:
            server.shutdown()
            serving.join()


async def open_editor(window, wordpress, post_id, editor, is_ready=lambda: True):
    await window.open(f"{wordpress.url}/wp-admin/post.php?post={post_id}&action=edit&{editor}")
    await window.find(
        "#content_ifr" if editor == "classic" else ".block-editor-block-list__layout, [name=editor-canvas]"
    )
    async with asyncio.timeout(60):
        await window.wait_for(SETTLE)
        while not is_ready():
            await window.wait_for(SETTLE)


@pytest.mark.parametrize("editor", ["block", "classic"])
async def test_a_script_stays_inert_in_each_allowed_place(wordpress, window, editor):
    svg = wordpress.directory / "site/wp-content/uploads/attack.svg"
    svg.write_text(f'<svg xmlns="http://www.w3.org/2000/svg"><script>{SCRIPT}</script></svg>')
    with other_host() as (other, requested), with_plugins(wordpress, acf=True):
        content = render(
            f"![Remote]({other}/a.svg)\n\n![Page]({other}/b?c=d)\n\n![Own](/wp-content/uploads/attack.svg)\n\n"
            f'<video controls src="{other}/video" poster="{other}/poster.svg"></video>\n\n'
            f'<audio controls><source src="{other}/audio"></audio>\n\n'
            "https://www.youtube.com/watch?v=abcdefghijk\n\nhttps://vimeo.com/123456".encode(),
            "markdown",
        ).html
        content += f"\n<p>See {other}/prose.html for more.</p>"
        assert is_inert_content(content, [wordpress.url])
        draft = {"title": "Jam [attack]", "excerpt": f"[attack] {other}/excerpt", "content": content}
        post_id = wordpress.rest("POST", "/wp/v2/posts", draft).body["id"]
        value = f'x" autofocus onfocus="{SCRIPT}" onmouseover="{SCRIPT}" a=\' onfocus=\'{SCRIPT}\' b="'
        meta = {"plain": value}
        for kind in ACF_TYPES:
            meta |= {f"a_{kind}": value, f"_a_{kind}": f"field_a_{kind}"}
        meta["a_link"] = {"title": value, "url": value, "target": value}
        wordpress.rest("POST", f"/testbed/v1/meta/{post_id}", meta)

        php = SITE.replace("SCRIPT", json.dumps(SCRIPT)).replace("OTHER", other).replace("TYPES", json.dumps(ACF_TYPES))
        with hosted_with(wordpress, php):
            await window.resize(1280, 4000)
            await window.open(f"{wordpress.url}/wp-login.php")
            await window.run("loginform.log.value = 'editor1'; loginform.pwd.value = 'editor1-pw'; loginform.submit()")
            await window.find("#wpadminbar")
            shown = {"/a.svg"} | ({"/player.html"} if editor == "block" else set())
            await open_editor(window, wordpress, post_id, editor, lambda: shown <= requested)
            assert "onfocus" in await window.run("return document.querySelector('#postcustom').textContent")
            if os.environ.get("REMIT_TEST_WORDPRESS"):
                await window.find(".acf-field-wysiwyg iframe")
            assert not await window.run(HAS_RUN)

            # The same check does see a script in a place that is not allowed.
            unescaped = "add_action('admin_footer', fn() => print(do_shortcode(get_post()->post_title)));"
            with hosted_with(wordpress, unescaped):
                await open_editor(window, wordpress, post_id, editor)
                assert await window.run(HAS_RUN)
            await window.open("about:blank")

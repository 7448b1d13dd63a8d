"""The REST fields of Remit's plugin beside each SEO plugin, judged by the public page and the database."""

import contextlib
import re
import subprocess
from pathlib import Path
from urllib.parse import unquote

import pytest

from tests.support.sampling import sampled
from tests.support.wordpress.hosting import hosted_with
from tests.support.wordpress.plugins import SEO_PLUGINS, head_of, set_meta, set_search_fields, stored_meta, with_plugins
from tests.system.conformance.beds import fresh_marker
from tests.system.e2e.real import fresh_name

pytestmark = pytest.mark.services

VALUES = {
    "title": "Tea & &lt;cake&gt; 猫",
    "description": 'The "best" &lt;b&gt; for $1',
    "keyphrase": "tea",
    "canonical": "https://other.example/caf%C3%A9?a=1&b=2",
}
VARIABLES = {"yoast": "Picks of %%date%%.", "rank-math": "Picks of %date%."}
AS_REMIT = "$_SERVER['HTTP_USER_AGENT'] = 'remit';"


class Post:
    def __init__(self, wordpress, kind="posts", role="editor", **fields):
        self.wordpress = wordpress
        self.role = role
        self.path = f"/wp/v2/{kind}"
        self.row = self.write(**{"title": fresh_name(), "content": "Text.", "status": "publish"} | fields)
        self.id = self.row["id"]
        self.url = self.row["link"]
        self.path += f"/{self.id}"

    def write(self, **fields):
        response = self.wordpress.rest("POST", self.path, fields, role=self.role)
        assert response.status in (200, 201), response
        return response.body

    def refusal(self, **fields):
        return self.wordpress.rest("POST", self.path, fields, role=self.role).body.get("code")

    def read(self, field="remit_seo"):
        return self.wordpress.rest("GET", f"{self.path}?context=edit&_fields={field}", role=self.role).body[field]

    def meta(self):
        stored = stored_meta(self.wordpress, self.id)
        return {key: value for key, value in stored.items() if re.match("_yoast|rank_math|_remit", key)}


def released_plugin(wordpress):
    """Install the must-use plugin of release 0.7.0."""
    show = ["git", "show", "5bc3106b:adapters/wordpress_plugin/remit-business-key.php"]
    source = subprocess.check_output(show, cwd=Path(__file__).parent, text=True)
    return hosted_with(wordpress, source.removeprefix("<?php"))


@pytest.mark.parametrize("kind", sampled(["recipes"], full=["posts", "pages", "recipes"]))
@pytest.mark.parametrize("seo", SEO_PLUGINS)
def test_search_fields_reach_the_page_and_writing_back_restores_the_post(wordpress, seo, kind):
    with with_plugins(wordpress, seo):
        post = Post(wordpress, kind)
        set_meta(wordpress, post.id, {"rank_math_robots": ["nofollow", "index", "noarchive"]})
        before, meta = post.read(), post.meta()
        assert (before["site"]["plugin"], before["site"]["public"], before["site"]["index"]) == (seo, True, True)
        assert head_of(post.url).titles == [f"{post.row['title']['raw']} {before['site']['separator']} Test bed"]

        assert post.write(remit_seo=VALUES)["remit_seo"] == before | VALUES
        head = head_of(post.url)
        assert (head.titles, head.descriptions) == (["Tea & <cake> 猫"], ['The "best" <b> for $1'])
        printed = unquote(VALUES["canonical"]) if seo == "yoast" else VALUES["canonical"]
        assert (head.canonicals, "noindex" in head.robots) == ([printed], False)

        assert post.write(remit_seo={"index": False})["remit_seo"] == before | VALUES | {"index": False}
        assert "noindex" in head_of(post.url).robots

        post.write(remit_seo=before)
        assert (post.meta(), head_of(post.url).canonicals) == (meta, [post.url])


@pytest.mark.parametrize("seo", VARIABLES)
def test_the_seo_plugins_description_wins_also_beside_the_released_plugin(wordpress, seo):
    with released_plugin(wordpress), hosted_with(wordpress, AS_REMIT), with_plugins(wordpress, seo, remit=False):
        post = Post(wordpress, meta={"_remit_description": VARIABLES[seo]})
        assert head_of(post.url).descriptions == [VARIABLES[seo]]
        with with_plugins(wordpress, seo, public=False):
            about = wordpress.rest("GET", "/remit/v1/plugin", role="editor").body
            assert (about["revision"], about["seo_plugin"], about["public"]) == (7, seo, False)
            set_search_fields(wordpress, post.id, description="The plugin's")
            assert head_of(post.url).descriptions == ["The plugin's"]
            post.write(remit_seo={"description": VARIABLES[seo]})
        [printed] = head_of(post.url).descriptions
        assert re.fullmatch(r"Picks of \w+ \d+, \d{4}\.", printed)


@pytest.mark.parametrize("seo", VARIABLES)
def test_a_description_survives_installing_and_deactivating_the_plugin(wordpress, seo):
    text = "Tea & <cake>, 100%ab"
    with released_plugin(wordpress):
        post = Post(wordpress, meta={"_remit_description": text})
    with with_plugins(wordpress, seo):
        assert head_of(post.url).descriptions == [text]
        assert post.read()["description"].startswith("Tea &amp; &lt;cake&gt;")
        assert wordpress.rest("POST", "/wp/v2/plugins/remit/remit", {"status": "inactive"}).status == 200
        assert head_of(post.url).descriptions == [text]
        with released_plugin(wordpress):
            assert wordpress.rest("POST", "/wp/v2/plugins/remit/remit", {"status": "active"}).status == 200
            set_search_fields(wordpress, post.id, description="")
            assert post.read()["description"] == ""


@pytest.mark.parametrize("remit", [True, False])
def test_yoasts_canonical_follows_a_new_category_only_with_the_plugin(wordpress, remit):
    with with_plugins(wordpress, "yoast", remit=remit, permalinks="/%category%/%postname%/"):
        post = Post(wordpress)
        category = wordpress.rest("POST", "/wp/v2/categories", {"name": fresh_name()}).body["id"]
        moved = post.write(categories=[category])["link"]
        assert moved != post.url
        assert head_of(moved).canonicals == [moved if remit else post.url]


def test_without_the_plugin_the_site_silently_drops_what_it_does_not_know(wordpress):
    meta = {"_yoast_wpseo_title": "Own %%sep%% %%sitename%%"}
    with with_plugins(wordpress, "yoast", remit=False, acf=True):
        post = Post(wordpress, meta=meta, acf={"servings": 4, "difficulty": "easy", "unknown": 1})
        assert post.row["yoast_head_json"]["title"] != "Own - Test bed"
        assert post.read("yoast_head_json")["title"] == "Own - Test bed"
        assert post.read("acf") == {"subtitle": "", "servings": 4, "difficulty": "easy", "vegan": False}
        assert post.refusal(acf={"difficulty": "other"}) == "rest_invalid_param"
        assert Post(wordpress, "pages", meta=meta).meta() == {}


def test_a_refused_field_leaves_the_whole_post_unchanged(wordpress):
    with with_plugins(wordpress):
        post = Post(wordpress, role="author", remit_seo={"title": "</title><script>1</script>", "index": None})
        for fields, code in (
            ({"remit_seo": {"index": False}}, "remit_forbidden"),
            ({"remit_redirect": "/"}, "remit_forbidden"),
            ({"remit_seo": {"canonical": "javascript:1"}}, "remit_invalid_canonical"),
            ({"remit_seo": {"titel": "x"}}, "rest_invalid_param"),
        ):
            assert post.refusal(status="draft", **fields) == code
        with hosted_with(wordpress, "define('AIOSEO_VERSION', 4);"):
            assert post.refusal(status="draft", remit_seo={"title": "x"}) == "remit_seo_unsupported"
        assert head_of(post.url).titles == ["1"]
        assert not {"remit_seo", "remit_redirect"} & set(wordpress.rest("GET", post.path, role="subscriber").body)


@pytest.mark.parametrize(
    ("seo", "kind", "permalinks"),
    [("yoast", "posts", "/%category%/%postname%/"), ("rank-math", "recipes", "/%postname%/"), ("", "pages", "")],
)
def test_a_post_redirects_only_while_it_is_taken_down(wordpress, seo, kind, permalinks):
    # With plain permalinks, WordPress does not route /wp-json/ itself.
    route = "if (str_starts_with($uri, '/wp-json')) $_GET['rest_route'] = substr($uri, 8);"
    routed = contextlib.nullcontext() if permalinks else hosted_with(wordpress, route)
    with with_plugins(wordpress, seo, permalinks=permalinks), routed:
        old, new = Post(wordpress, kind, slug=f"猫-{fresh_name()}"), Post(wordpress, kind)
        assert old.write(status="draft", remit_redirect=new.url)["remit_redirect"] == new.url
        query = ("?" if permalinks else "&") + "utm_source=mail"
        head = head_of(old.url + query)
        assert (head.status, head.location) == (301, new.url + query)
        assert new.refusal(status="draft", remit_redirect=old.url) == "remit_invalid_redirect"
        assert old.write(status="publish")["remit_redirect"] == ""
        assert head_of(old.url).status == 200
        old.write(status="draft")
        assert head_of(old.url).status == 404


def test_a_redirect_cannot_leave_the_site_or_lead_to_itself(wordpress):
    with with_plugins(wordpress):
        post = Post(wordpress)
        elsewhere = ("https://other.example/", "//other.example", "/\\other.example", f"{wordpress.url}@other.example")
        for target in (*elsewhere, "/a\r\nB: c", f"{post.url}?a#b", f"/a/../{post.row['slug']}"):
            assert post.refusal(status="draft", remit_redirect=target) == "remit_invalid_redirect", target
        assert post.refusal(remit_redirect="/") == "remit_invalid_redirect"
        assert head_of(post.url).status == 200


def test_a_draft_that_a_person_publishes_gets_the_slug_of_its_title(wordpress):
    key, title = fresh_marker(), fresh_name()
    with with_plugins(wordpress):
        post = Post(wordpress, title=title, status="draft", slug=f"remit-{key}", meta={"_remit_key": key})
        assert post.write(content="Edited.")["slug"] == f"remit-{key}"
        assert post.write(status="publish")["slug"] == title

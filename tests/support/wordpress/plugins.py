"""Switches the plugins of the running WordPress, and reads what a search engine gets.

The SEO plugins and ACF are imitations, unless REMIT_TEST_WORDPRESS names a folder with the real ones.
"""

import contextlib
import http.client
import io
import shutil
import subprocess
import tarfile
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import urlsplit

from adapters.wordpress.plugin.archive import write_archive
from tests.support.services import REST_MAX_S

SEO_PLUGINS = ("yoast", "rank-math", "")
CATALOG = 'post_types = { recipe = "recipes" }'
SEO_FILES = {
    "yoast": "wordpress-seo/wp-seo.php",
    "rank-math": "seo-by-rank-math/rank-math.php",
    "aioseo": "all-in-one-seo-pack/all_in_one_seo_pack.php",
    "seopress": "wp-seopress/seopress.php",
    "seo-framework": "autodescription/autodescription.php",
    "slim-seo": "slim-seo/slim-seo.php",
    "unknown": "tiny-seo.php",
}
RELEASED = "0da69a13"
"""The commit of release 0.8.0."""
FIELDS = ("title", "description", "keyphrase", "canonical", "index")
META_KEYS = {
    "yoast": [f"_yoast_wpseo_{name}" for name in ("title", "metadesc", "focuskw", "canonical", "meta-robots-noindex")],
    "rank-math": [f"rank_math_{name}" for name in ("title", "description", "focus_keyword", "canonical_url", "robots")],
    "": [f"_remit_{name}" for name in ("title", "description", "keyphrase", "canonical", "robots")],
}


@contextlib.contextmanager
def with_plugins(wordpress, seo="", *, remit=True, acf=False, permalinks="/%postname%/", public=True):
    """Run the site with these plugins, and with the type and taxonomy of `catalog.php`. Calls can be nested.

    `seo` can also be "theme", for a theme that prints its own tags. `remit` can be RELEASED.
    """
    folder = wordpress.directory / "site/wp-content/plugins"
    if not (folder / "remit").exists():
        shutil.unpack_archive(write_archive(wordpress.directory), folder)
    files = ["advanced-custom-fields/acf.php"] if acf else []
    files.append("catalog.php")
    if remit:
        files.append(_released_plugin(folder) if remit == RELEASED else "remit/remit.php")
    if seo not in ("", "theme"):
        files.append(SEO_FILES[seo])
    items = "".join(f'i:{number};s:{len(file)}:"{file}";' for number, file in enumerate(files))
    options = {
        "active_plugins": f"a:{len(files)}:{{{items}}}",
        "permalink_structure": permalinks,
        "rewrite_rules": "",  # the next request builds them
        "blog_public": str(int(public)),
    }
    if seo == "theme":
        options |= {"template": "own-tags", "stylesheet": "own-tags"}
    before = _swap_options(wordpress, options)
    try:
        yield wordpress
    finally:
        _swap_options(wordpress, before)


def _released_plugin(plugins):
    folder = plugins / "remit-released"
    if not folder.exists():
        command = ["git", "archive", f"{RELEASED}:adapters/wordpress_plugin"]
        (folder / "includes").mkdir(parents=True)
        with tarfile.open(fileobj=io.BytesIO(subprocess.check_output(command, cwd=Path(__file__).parents[3]))) as files:
            for file in files:
                parent = folder if file.name == "remit.php" else folder / "includes"
                (parent / file.name).write_bytes(files.extractfile(file).read())
    return "remit-released/remit.php"


def _swap_options(wordpress, options):
    statements = [f"SELECT option_name, HEX(option_value) FROM wp_options WHERE option_name IN {tuple(options)}"]
    for name, value in options.items():
        statements.append(
            f"UPDATE wp_options SET option_value = X'{value.encode().hex()}' WHERE option_name = '{name}'"
        )
    return _decoded(wordpress.sql(";".join(statements)))


def _decoded(rows):
    return {name: bytes.fromhex(value).decode() for name, value in rows}


def stored_meta(wordpress, post_id):
    return _decoded(wordpress.sql(f"SELECT meta_key, HEX(meta_value) FROM wp_postmeta WHERE post_id = {post_id}"))


def set_meta(wordpress, post_id, meta):
    """Save meta as a plugin's form does, which leaves the post's modification time as it is."""
    response = wordpress.rest("POST", f"/testbed/v1/meta/{post_id}", meta)
    assert response.status == 200, response


def set_search_fields(wordpress, post_id, **fields):
    """Set some of FIELDS as a person does in the active SEO plugin."""
    [[active]] = wordpress.sql("SELECT option_value FROM wp_options WHERE option_name = 'active_plugins'")
    seo = next((name for name, file in SEO_FILES.items() if file in active), "")
    if "index" in fields:
        stored = {True: "2", False: "1"} if seo == "yoast" else {True: ["index"], False: ["noindex"]}
        fields["index"] = stored.get(fields["index"])
    set_meta(wordpress, post_id, {META_KEYS[seo][FIELDS.index(name)]: value for name, value in fields.items()})


class Head(HTMLParser):
    """The tags of a page's head, in lists so that a duplicate shows."""

    def __init__(self, status, location):
        super().__init__()
        self.status = status
        self.location = location
        self.titles = []
        self.descriptions = []
        self.canonicals = []
        self.images = []
        self.robots = set()
        self.card = {}

    def handle_starttag(self, tag, attrs):
        values = dict(attrs)
        name = (values.get("name") or values.get("property") or values.get("rel") or "").lower()
        if name in ("og:title", "og:description", "og:image"):
            self.card.setdefault(name.removeprefix("og:"), values["content"])
        match name:
            case "description":
                self.descriptions.append(values["content"])
            case "canonical":
                self.canonicals.append(values["href"])
            case "og:image":
                self.images.append(values["content"])
            case "robots":
                self.robots.update(flag.strip() for flag in values["content"].split(","))

    def handle_data(self, data):
        if self.lasttag == "title" and data.strip():
            self.titles.append(data)


def head_of(url):
    """Request a page as a visitor, without following a redirect."""
    parts = urlsplit(url)
    with contextlib.closing(http.client.HTTPConnection(parts.netloc, timeout=REST_MAX_S)) as connection:
        connection.request("GET", parts._replace(scheme="", netloc="").geturl())
        response = connection.getresponse()
        head = Head(response.status, response.getheader("Location", ""))
        head.feed(response.read().decode().partition("</head>")[0])
    return head

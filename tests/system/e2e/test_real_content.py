"""Articles from an MCP client to a real WordPress, judged on the page that readers get.

Each case in `content_cases.json` has:

    before     terms and posts that the site already has. `A > B` is B under A; `herb {1..21}` is 21 names.
    proposals  arguments of propose_publish, published in turn. One with `version` continues the first article.
    stopped    the problem that the agent must be told, and the correction that must then work on the next call.
    expected   patterns for the last page and approval screen, and the post's exact terms.
"""

import json
import re
import secrets
from contextlib import ExitStack
from functools import partial
from html import unescape
from pathlib import Path

import pytest
from anyio.from_thread import start_blocking_portal

from tests.support.pictures import png
from tests.support.services import smtp_server
from tests.system.e2e.real import page, real_home
from tests.system.e2e.world import agent

CASES = json.loads(Path(__file__).with_name("content_cases.json").read_text())
TITLE_AND_TEXT = re.compile(
    r'(<h1.*?</h1>).*?<div class="entry-content[^>]*>(.*?)</div>\s*(?:<div class="wp-block-group|</div>\s*</main>)',
    re.DOTALL,
)
"""Leaves out the byline, navigation and comment form of the default theme."""
TAXONOMIES = {"tags": "post_tag", "categories": "category"}


class Writer:
    """An agent and an approver of one server. The agent's token allows one open command, as by default."""

    def __init__(self, home, portal, client):
        self.home, self.portal, self.client = home, portal, client
        self.image = home.stored("beds.png", png(1))

    def propose(self, arguments):
        content = arguments["content"].replace("STORED_IMAGE", self.image)
        accepted = self.portal.call(partial(self.client.propose, **arguments | {"content": content}))
        return self.settled(accepted)

    def settled(self, status):
        return self.portal.call(self.client.settled, status["command_id"])

    def approve(self, status):
        assert status["state"] == "AWAITING_APPROVAL", status
        command_id, key = status["command_id"], str(self.home.operator_key)
        screen = self.home.remit("approve", command_id, "--show", as_json=False).stdout
        signed = self.home.remit(
            "approve", command_id, "--hash", status["approval"]["content_hash"], "--operator-key", key
        )
        assert signed.code == 0, signed
        return screen, self.settled(status)


@pytest.fixture(scope="module")
def writer(wordpress, tmp_path_factory):
    with smtp_server() as mailbox, start_blocking_portal() as portal:
        home = real_home(
            tmp_path_factory.mktemp("content"), wordpress, mailbox, dict.fromkeys(("blog", "guest"), wordpress.url)
        )
        use_filtered_account(home, wordpress)
        with portal.wrap_async_context_manager(agent(home)) as client:
            yield Writer(home, portal, client)


def use_filtered_account(home, site):
    """The site `guest` posts as an Editor without `unfiltered_html`, as on a multisite network."""
    login = f"guest{secrets.token_hex(4)}"
    account = {"username": login, "email": f"{login}@remit.invalid", "password": secrets.token_hex()}
    user_id = site.rest("POST", "/wp/v2/users", account).body["id"]
    rights = 'a:2:{s:6:"editor";b:1;s:15:"unfiltered_html";b:0;}'
    site.sql(
        f"UPDATE wp_usermeta SET meta_value = '{rights}' WHERE user_id = {user_id} AND meta_key = 'wp_capabilities'"
    )
    created = site.rest("POST", f"/wp/v2/users/{user_id}/application-passwords", {"name": "remit"})
    config, password = home.path / "remit.toml", home.path / "secrets/guest.password"
    password.touch(mode=0o600)
    password.write_text(created.body["password"])
    before, header, rest = config.read_text().partition("[site.guest]")
    rest = re.sub(r'user = ".*"', f'user = "{login}"', rest, count=1).replace("site.password", password.name)
    config.write_text(before + header + rest)


def expanded(names):
    result = []
    for name in names:
        series = re.fullmatch(r"(.*)\{1\.\.(\d+)\}", name)
        result += [f"{series[1]}{number + 1}" for number in range(int(series[2]))] if series else [name]
    return result


def prepare(site, before, cleanup):
    """Create terms in one SQL call, which is much faster than REST. Terms that already exist are reused."""
    prefix, statements = f"case-{secrets.token_hex(4)}-", []
    for field, taxonomy in TAXONOMIES.items():
        for path in expanded(before.get(field, ())):
            statements.append("SET @parent = 0")
            for name in path.split(" > "):
                statements += [
                    "SET @id = (SELECT MIN(term_id) FROM wp_terms JOIN wp_term_taxonomy USING (term_id)"
                    f" WHERE name = '{name}' AND taxonomy = '{taxonomy}' AND parent = @parent)",
                    f"INSERT wp_terms (name, slug) SELECT '{name}', '{prefix}{len(statements)}' WHERE @id IS NULL",
                    "SET @new = LAST_INSERT_ID()",
                    "INSERT wp_term_taxonomy (term_id, taxonomy, description, parent)"
                    f" SELECT @new, '{taxonomy}', '', @parent WHERE @id IS NULL",
                    "SET @parent = IFNULL(@id, @new)",
                ]
    if statements:
        site.sql(
            ";".join(["BEGIN", *statements, "DELETE FROM wp_options WHERE option_name = 'category_children'", "COMMIT"])
        )
        cleanup.callback(
            site.sql, f"DELETE t, x FROM wp_terms t JOIN wp_term_taxonomy x USING (term_id) WHERE slug LIKE '{prefix}%'"
        )
    for post in before.get("posts", ()):
        fields = {"slug": post["post_name"], "title": post["post_title"], "content": post["post_content"]}
        assert (
            site.rest("POST", f"/wp/v2/{post.get('post_type', 'post')}s", fields | {"status": "publish"}).status == 201
        )


def terms_of(site, url, taxonomy):
    rows = site.sql(
        "SELECT CONCAT_WS(' > ', parent.name, t.name) FROM wp_posts JOIN wp_term_relationships ON object_id = ID"
        " JOIN wp_term_taxonomy x USING (term_taxonomy_id) JOIN wp_terms t USING (term_id)"
        " LEFT JOIN wp_terms parent ON parent.term_id = x.parent"
        f" WHERE post_name = '{url.split('/')[-2]}' AND taxonomy = '{taxonomy}'"
    )
    return sorted(unescape(name) for (name,) in rows)


@pytest.mark.parametrize("name", CASES)
def test_public_page_shows_the_approved_content(name, wordpress, writer):
    case, urls = CASES[name], {}
    writer.home.issue("--uses", "3")
    with ExitStack() as cleanup:
        prepare(wordpress, case.get("before", {}), cleanup)
        for number, proposal in enumerate(case["proposals"]):
            arguments = {"article_id": f"{name}-{0 if 'version' in proposal else number}", **proposal}
            if isinstance(arguments.get("tags"), list):
                arguments["tags"] = expanded(arguments["tags"])
            status = writer.propose(arguments)
            if stopped := case.get("stopped"):
                assert (status["live"], status["next_action"]) == (False, stopped["next_action"]), status
                assert re.search(stopped["problem"], " ".join(status["problems"])), status
                status = writer.propose(arguments | stopped["correction"] | {"version": status["next_version"]})
            screen, status = writer.approve(status)
            assert (status["state"], status["done"], status["live"]) == ("SUCCESS", True, True), status
            urls[arguments["article_id"]] = status["url"]
        assert [page(url)[0] for url in set(urls.values())] == [200] * len(urls)
        check(wordpress, case["expected"], status, screen)


def check(site, expected, status, screen):
    _, served = page(status["url"])
    article = "".join(TITLE_AND_TEXT.search(served).groups())
    for pattern in expected.get("page_has", ()):
        assert re.search(pattern, article, re.DOTALL), article
    for pattern in expected.get("page_lacks", ()):
        assert not re.search(pattern, article, re.DOTALL), article
    if "code" in expected:
        assert unescape(re.search(r"<code>(.*?)</code></pre>", article, re.DOTALL)[1]) == expected["code"]
    for field in TAXONOMIES.keys() & expected.keys():
        assert terms_of(site, status["url"], TAXONOMIES[field]) == sorted(expanded(expected[field]))
    assert status["url"] in "".join(screen.split()), screen
    for pattern in expected.get("approval_has", ()):
        assert re.search(pattern, screen, re.DOTALL), screen
    if "loss" in expected:
        assert expected["loss"] in " ".join(status["warnings"])
        assert "verified" not in status["say_to_user"]
    else:
        assert status["page_verified"], status
        assert "published and verified" in status["say_to_user"], status
        assert not re.search("The site (drops|adds)|stored differently", screen), screen

"""New and primary categories on a real site, judged by the public URL and the database."""

import pytest

from tests.support.sampling import sampled
from tests.support.wordpress.editing import Site
from tests.support.wordpress.hosting import hosted_with
from tests.support.wordpress.plugins import RELEASED, head_of, set_meta, with_plugins
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import applied, approve, edit, edit_of, new_article, problem_of, published, stored
from tests.system.reads.conftest import newsroom

pytestmark = pytest.mark.services
BY_CATEGORY = "/%category%/%postname%/"
YOAST_KEY = "_yoast_wpseo_primary_category"
PRIMARY_IN_PLUGIN = {
    "yoast": f"get_post_meta($id, '{YOAST_KEY}', true)",
    "rank-math": "get_post_meta($id, 'rank_math_primary_category', true)",
    "aioseo": r"AIOSEO\Plugin\Common\Models\Post::getPost($id)->primary_term->category",
    "seopress": "get_post_meta($id, '_seopress_robots_primary_cat', true)",
    "seo-framework": "get_post_meta($id, '_primary_term_category', true)",
}
"""The PHP with which each SEO plugin finds a post's primary category."""


@pytest.fixture
async def room(tmp_path, wordpress):
    editor, settings = wordpress.users["editor"], "create_categories = true"
    async with newsroom(tmp_path, wordpress.url, editor.login, editor.application_password, settings) as made:
        yield made


def categories_like(wordpress, name):
    """Return the number of public posts in each category whose name contains this."""
    found = f"SELECT name, count FROM wp_terms JOIN wp_term_taxonomy USING (term_id) WHERE name LIKE '%{name}%'"
    return sorted((name, int(count)) for name, count in wordpress.sql(f"{found} AND taxonomy = 'category'"))


async def two_categories(room):
    """WordPress alone would put the first in the URL."""
    return [await room.write("categories", name=f"{name} {fresh_name()}") for name in ("Alps", "Winter")]


def is_served_at(wordpress, category, slug):
    url = f"{wordpress.url}/{category['slug']}/{slug}/"
    head = head_of(url)
    return (head.status, head.canonicals) == (200, [url])


def primary_in_plugin(wordpress, seo, post):
    code = f"$id = {post['id']}; exit(json_encode((int) {PRIMARY_IN_PLUGIN[seo]}));"
    with hosted_with(wordpress, f"add_action('wp_loaded', function () {{ {code} }});"):
        return wordpress.rest("GET", "/").body


async def test_a_category_is_created_only_if_the_operator_allows_it(real_room, wordpress):
    name = fresh_name()
    assert "create_categories" in await problem_of(real_room, **new_article(categories=[name]))
    assert categories_like(wordpress, name) == []


async def test_new_categories_are_shown_and_exist_only_after_the_approval(room, wordpress):
    name = fresh_name()
    travel = await room.write("categories", name=f"Travel {name}")
    path = f"Travel {name} > Café & Bar {name} > Alps {name}"
    article = new_article(categories=[path], tags=[name])
    with with_plugins(wordpress, remit=False, permalinks=BY_CATEGORY):
        rejected = await room.propose(**new_article(categories=[f"Spam {name}"]))
        page, terminal = await Site(room).screens(rejected)
        assert ("Creates categories" in page, f"creates category Spam {name}" in terminal) == (True, True)
        key = room.desk.home / "operators/olivia.pem"
        await room.remit(f"reject {rejected['command_id']} --reason no --operator-key {key}")

        proposed = await room.propose(**article)
        assert categories_like(wordpress, name) == [(travel["name"], 0)]
        subject, done = await approve(room, proposed)
        url = f"{wordpress.url}/travel-{name}/cafe-bar-{name}/alps-{name}/{article['title']}/"
        assert (done["state"], done["url"], subject["target"]["url"]) == ("SUCCESS", url, url), done
        assert subject["new_categories"] == [path.rpartition(" > ")[0], path]
        assert head_of(url).canonicals == [url]
    expected = [(f"Alps {name}", 1), (f"Café &amp; Bar {name}", 0), (travel["name"], 0)]
    assert categories_like(wordpress, name) == expected
    post = await stored(room, {"id": subject["target"]["post_id"]})
    assert (len(post["categories"]), len(post["tags"])) == (1, 1)


async def test_articles_that_share_a_new_category_create_it_once(room, wordpress):
    name = fresh_name()
    proposals = [await room.propose(**new_article(categories=[each])) for each in (name, name.upper())]
    key = room.desk.home / "operators/olivia.pem"
    for each in proposals:
        await room.remit(f"approve {each['command_id']} --hash {each['approval']['content_hash']} --operator-key {key}")
    assert [(await Site(room).status(each))["state"] for each in proposals] == ["SUCCESS"] * 2
    assert [count for _, count in categories_like(wordpress, name)] == [2]


async def test_a_lost_response_to_the_creation_makes_one_category_and_one_post(room, wordpress):
    name = fresh_name()
    proposed = await room.propose(**new_article(categories=[name]))
    with hosted_with(wordpress, "add_action('rest_after_insert_category', fn() => exit);"):
        await applied(room, proposed)
    assert categories_like(wordpress, name) == [(name, 1)]


async def test_a_plan_shows_its_new_category_and_needs_one_approval(room, wordpress):
    name = fresh_name()
    posts = [await room.write(title=fresh_name(), content="Text.") for _ in range(2)]
    first, second = [await edit_of(room, post) | {"categories": [name]} for post in posts]
    plan = await room.propose(**first, more_edits=[second])
    for screen in await Site(room).screens(plan):
        assert "Creates the category" in screen
    await applied(room, plan)
    assert categories_like(wordpress, name) == [(name, 2)]


async def test_the_categories_that_an_editor_gives_the_draft_replace_the_new_one(room, wordpress):
    name = fresh_name()
    chosen = await room.write("categories", name=name)
    proposed = await room.propose(**new_article(categories=[f"New {name}"]))
    await room.write(f"posts/{await Site(room).draft(proposed)}", categories=[chosen["id"]])
    _, asked_again = await approve(room, proposed)
    subject, _ = await applied(room, asked_again)
    assert ("new_categories" in subject, categories_like(wordpress, name)) == (False, [(name, 1)])


async def test_a_category_that_cannot_be_created_is_refused_before_the_approval(room, wordpress, tmp_path_factory):
    name = fresh_name()
    await room.write("categories", name=name)
    for categories, cause in (
        ([f"{name} >"], "blank"),
        ([f"{name} {number}" for number in range(6)], "at most 5"),
        ([name, f"Other {name} > {name}"], "could also mean"),
    ):
        assert cause in await problem_of(room, **new_article(categories=categories))
    author, settings = wordpress.users["author"], "create_categories = true\nown_posts_only = true"
    home = tmp_path_factory.mktemp("author")
    async with newsroom(home, wordpress.url, author.login, author.application_password, settings) as own:
        assert "Editor role" in await problem_of(own, **new_article(categories=[f"New {name}"]))


@pytest.mark.parametrize("seo", sampled([""], full=[*PRIMARY_IN_PLUGIN, "slim-seo", ""]))
async def test_the_primary_category_decides_the_url_through_edits_and_an_undo(room, wordpress, seo):
    alps, winter = await two_categories(room)
    article = new_article(categories=[winter["name"], alps["name"]], primary_category=winter["name"].lower())
    with with_plugins(wordpress, seo, permalinks=BY_CATEGORY):
        shown, post = await published(room, **article)
        assert (shown["primary category"], is_served_at(wordpress, winter, post["slug"])) == (winter["name"], True)
        assert seo not in PRIMARY_IN_PLUGIN or primary_in_plugin(wordpress, seo, post) == winter["id"]
        assert (await room.query(post=post["id"]))["untrusted"]["primary_category"] == winter["name"]

        proposed = await edit(room, post["id"], primary_category=alps["name"])
        assert "Removed" not in str((await Site(room).shown(proposed))["cautions"])
        subject, done = await approve(room, proposed)
        assert (done["state"], subject["target"]["url"]) == ("SUCCESS", done["url"])
        assert is_served_at(wordpress, alps, post["slug"])
        assert seo not in PRIMARY_IN_PLUGIN or primary_in_plugin(wordpress, seo, post) == alps["id"]

        subject, done = await approve(room, await room.propose(undo=done["command_id"]))
        assert (done["state"], subject["target"]["url"]) == ("SUCCESS", post["link"])
        assert is_served_at(wordpress, winter, post["slug"])


async def test_a_new_category_can_be_the_primary_one_and_a_later_version_keeps_it(room, wordpress):
    alps, name = (await two_categories(room))[0], fresh_name()
    article = new_article(categories=[alps["name"], name], tags=[name])
    with with_plugins(wordpress, "yoast", permalinks=BY_CATEGORY):
        _, post = await published(room, **article, primary_category=name)
        assert is_served_at(wordpress, {"slug": name}, post["slug"])
        assert primary_in_plugin(wordpress, "yoast", post) == max(post["categories"])
        _, again = await published(room, **article | {"version": 2, "content": "Boil them well."})
        assert again["link"] == post["link"]

        set_meta(wordpress, post["id"], {YOAST_KEY: ""})  # an editor removes the choice
        assert (await stored(room, post))["link"] == f"{wordpress.url}/{alps['slug']}/{post['slug']}/"


async def test_a_primary_category_that_cannot_be_set_is_refused_by_name(room, wordpress):
    alps, winter = await two_categories(room)

    def problem(primary=winter["name"]):
        return problem_of(room, **new_article(categories=[alps["name"], winter["name"]], primary_category=primary))

    with with_plugins(wordpress, remit=RELEASED):
        assert "current version of Remit's WordPress plugin" in await problem()
    with with_plugins(wordpress, permalinks=BY_CATEGORY):
        assert "exactly one" in await problem("Summer")
        with hosted_with(wordpress, "add_filter('post_link_category', fn($category) => $category);"):
            assert '.php" chooses the category' in await problem()

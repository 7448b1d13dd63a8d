"""On a multilingual site, a post gets the right language or is stopped before approval."""

import pytest

from tests.support.services import TESTBEDS
from tests.support.wordpress.hosting import ALLOWED, RECIPES, hosted_with
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import applied, edit_of, new_article, problem_of, published, stored
from tests.system.reads.conftest import newsroom


@pytest.fixture
def bilingual(real_room, wordpress):
    with hosted_with(wordpress, (TESTBEDS / "mu-languages.php").read_text().removeprefix("<?php")):
        yield real_room


async def test_post_takes_the_language_of_its_category_without_copying_terms(bilingual):
    room, name, article = bilingual, fresh_name(), new_article()
    category = await room.write("categories", name=f"Rezepte {name}", lang="de")
    tag = await room.write("tags", name=f"Pflaume {name}", lang="de")
    shown, post = await published(room, **article, categories=[category["name"]], tags=[tag["name"], f"Neu {name}"])
    assert (shown["language"], "/de/" in post["link"]) == ("Deutsch", True)
    assert (post["categories"], len(post["tags"]), tag["id"] in post["tags"]) == ([category["id"]], 2, True)
    for taxonomy in ("categories", "tags"):
        assert (await room.person.get(f"{taxonomy}?lang=en&search={name}")).json() == []
    assert (await published(room, **article | {"version": 2}))[1]["link"] == post["link"]


async def test_the_language_is_named_or_comes_from_the_parent_or_is_the_default(bilingual):
    shown, post = await published(bilingual, **new_article())
    assert (shown["language"].startswith("English"), "/de/" in post["link"]) == (True, False)
    _, parent = await published(bilingual, "pages", **new_article(post_type="page", language="de-DE"))
    _, child = await published(bilingual, "pages", **new_article(post_type="page", parent=parent["link"]))
    assert ("/de/" in parent["link"], child["link"].startswith(parent["link"])) == (True, True)


async def test_terms_in_different_languages_are_refused_with_the_cause(bilingual):
    room = bilingual
    german, english = [(await room.write("categories", name=fresh_name(), lang=code))["name"] for code in ("de", "en")]
    post = await room.write(title=fresh_name(), content="Plums", lang="en")
    assert "same language" in await problem_of(room, **new_article(categories=[german, english]))
    assert "Deutsch (de)" in await problem_of(room, **await edit_of(room, post), categories=[german])
    assert "cannot change" in await problem_of(room, **await edit_of(room, post), language="de")
    assert "English (en)" in await problem_of(room, **new_article(language="fr"))


async def test_untranslated_post_type_refuses_another_language(bilingual, wordpress, tmp_path_factory):
    user, home = wordpress.users["editor"], tmp_path_factory.mktemp("recipes")
    with hosted_with(wordpress, RECIPES):
        async with newsroom(home, wordpress.url, user.login, user.application_password, ALLOWED) as room:
            assert "enable translations" in await problem_of(room, **new_article(post_type="recipe", language="de"))


async def test_a_language_is_refused_where_another_plugin_decides_it(real_room, wordpress):
    route = "['callback' => '__return_null', 'permission_callback' => '__return_true']"
    with hosted_with(wordpress, f"add_action('rest_api_init', fn() => register_rest_route('wpml/v1', '/x', {route}));"):
        assert "WPML" in await problem_of(real_room, **new_article(language="de"))


async def test_a_tag_whose_name_another_language_has_is_created_for_the_posts_language(bilingual):
    english = await bilingual.write("tags", name=f"Jazz {fresh_name()}", lang="en")
    _, post = await published(bilingual, **new_article(language="de", tags=[english["name"], fresh_name()]))
    (german,) = (await bilingual.person.get(f"tags?lang=de&search={english['name']}")).json()
    assert german["slug"] == f"{english['slug']}-de"
    assert german["id"] in post["tags"]
    assert len(post["tags"]) == 2


async def test_the_draft_of_an_edit_gets_the_terms_of_the_post_without_copying_them(bilingual):
    room, name = bilingual, fresh_name()
    tag = await room.write("tags", name=name, lang="de")
    post = await room.write(title=name, content="Pflaumen", lang="de", tags=[tag["id"]])
    proposed = await room.propose(**await edit_of(room, post), content="Birnen")
    draft = (await room.remit(f"approve {proposed['command_id']} --show"))["subject"]["baseline"]["post_id"]
    assert (await stored(room, {"id": draft}))["tags"] == [tag["id"]]
    assert (await room.person.get(f"tags?lang=en&search={name}")).json() == []
    await applied(room, proposed)

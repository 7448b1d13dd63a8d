"""An Editor's account sets ACF fields and the terms of custom taxonomies."""

import pytest

from tests.support.sampling import sampled
from tests.support.wordpress.plugins import CATALOG, set_meta, with_plugins
from tests.system.e2e.real import fresh_name, rows_of
from tests.system.editorial.steps import (
    applied,
    approve,
    edit,
    edit_of,
    new_article,
    plugin,
    problem_of,
    published,
    stored,
)
from tests.system.reads.conftest import newsroom

pytestmark = pytest.mark.services
SETTINGS = f'{CATALOG}\ncustom_fields = ["subtitle", "servings", "difficulty", "cuisines", "colour"]'
LOSE_RESPONSE = "add_action('rest_after_insert_post', fn($row, $sent) => $row->ID == %d && $sent['acf'] && exit, 9, 2);"
DIE_BEFORE_FIELDS = """
    $is_first = fn($row, $sent) => $row->ID == %d && $sent['acf'] && add_post_meta($row->ID, 'died', 1, true);
    add_action('rest_insert_post', fn($row, $sent) => $is_first($row, $sent) && exit, 9, 2);
"""
FAULTS = {"lost": LOSE_RESPONSE, "half-written": DIE_BEFORE_FIELDS}
CAPITALIZE = """
    add_filter('sanitize_post_meta_subtitle', fn($value) => strtoupper($value));
    register_meta('post', 'colour', ['single' => true, 'show_in_rest' => true]);
    add_filter('sanitize_post_meta_colour', fn($value) => strtoupper($value));
"""
REQUIRE_SUBTITLE = "add_filter('acf/load_field/name=subtitle', fn($field) => ['required' => 1] + $field);"


@pytest.fixture
async def room(tmp_path, wordpress):
    editor = wordpress.users["editor"]
    with with_plugins(wordpress, acf=True, remit=False):
        async with newsroom(tmp_path, wordpress.url, editor.login, editor.application_password, SETTINGS) as made:
            yield made


async def cuisine(room):
    return await room.write("cuisines", name=fresh_name())


async def test_fields_are_discovered_set_in_a_new_article_and_read(room):
    thai = await cuisine(room)
    *_, recipe = (await room.query(read="fields"))["untrusted"]["fields"]
    assert (recipe["custom_fields"]["difficulty"]["choices"], recipe["not_allowed"]) == (["easy", "hard"], ["vegan"])
    assert thai["name"] in recipe["custom_fields"]["cuisines"]["terms"]
    values = {"subtitle": 'Hot & "sour" 糖', "servings": "4", "difficulty": "easy", "cuisines": [thai["name"]]}
    shown, post = await published(room, "recipes", **new_article(post_type="recipe", custom_fields=values))
    assert (shown["ACF field servings"], shown["taxonomy cuisines"]) == ("4", thai["name"])
    assert (post["acf"]["subtitle"], post["cuisines"]) == (values["subtitle"], [thai["id"]])
    read = await room.query(post=str(post["id"]))
    assert (read["untrusted"]["custom_fields"], "vegan" in str(read)) == (values | {"servings": 4}, False)


@pytest.mark.parametrize("fault", sampled(["lost"], full=list(FAULTS)))
async def test_an_edit_survives_a_fault_and_its_undo_empties_the_fields_again(room, wordpress, fault):
    old, new = await cuisine(room), await cuisine(room)
    post = await room.write(title=fresh_name(), content="Soup", cuisines=[old["id"]], acf={"subtitle": "Old"})
    values = {"subtitle": None, "servings": 0, "difficulty": "hard", "cuisines": new["name"]}
    proposed = await edit(room, post["id"], title="New", custom_fields=values)
    await room.write(f"posts/{post['id']}", acf={"vegan": True})
    with plugin(wordpress, FAULTS[fault] % post["id"]):
        signed, _ = await applied(room, proposed)
    assert f"{new['name']} (was: {old['name']})" in signed
    after = await stored(room, post)
    assert after["acf"] == {"subtitle": "", "servings": 0, "difficulty": "hard", "vegan": True}
    assert after["cuisines"] == [new["id"]]
    signed, _ = await applied(room, await room.propose(undo=proposed["command_id"]))
    undone = await stored(room, post)
    assert (undone["acf"], undone["cuisines"]) == (post["acf"] | {"vegan": True}, [old["id"]])
    assert old["name"] in signed


async def test_what_the_site_would_drop_or_refuse_is_named_before_the_approval(room):
    for cause, values in {
        "show_in_rest": {"colour": "red"},
        "number": {"servings": "many"},
        "easy, hard": {"difficulty": "medium"},
        "backslash": {"subtitle": "C:\\new"},
        'no term "Martian"': {"cuisines": ["Martian"]},
    }.items():
        assert cause in await problem_of(room, **new_article(custom_fields=values))
    assert (await room.propose(**new_article(custom_fields={"vegan": True})))["field"] == "custom_fields"
    posts = [await room.write(title=fresh_name(), content="Soup") for _ in range(2)]
    edits = [await edit_of(room, each) | {"custom_fields": {"difficulty": "medium"}} for each in posts]
    plan = await room.propose(more_edits=edits)
    assert (plan["state"], "easy, hard" in str(plan)) == ("FAILED", True)


async def test_a_required_field_is_sent_along_and_a_later_value_is_kept(room, wordpress):
    post = await room.write(title=fresh_name(), content="Soup", acf={"subtitle": "Old"})
    with plugin(wordpress, REQUIRE_SUBTITLE):
        assert '"subtitle" is required' in await problem_of(room, **new_article(custom_fields={"servings": 2}))
        _, done = await applied(room, await edit(room, post["id"], custom_fields={"servings": 2}))
        undo = await room.propose(undo=done["command_id"])
        set_meta(wordpress, post["id"], {"subtitle": "By a person"})
        assert (await approve(room, undo))[1]["error_code"] in ("base_changed", "changed_since")
    assert (await stored(room, post))["acf"] == post["acf"] | {"subtitle": "By a person", "servings": 2}


async def test_a_whole_version_does_not_overwrite_a_value_that_changed_while_it_waited(room, wordpress):
    article = new_article()
    _, post = await published(room, **article, custom_fields={"servings": 2})
    proposed = await room.propose(**article | {"version": 2, "content": "Stir."}, custom_fields={"servings": 3})
    set_meta(wordpress, post["id"], {"servings": 9})
    assert (await approve(room, proposed))[1]["state"] != "SUCCESS"
    assert (await stored(room, post))["acf"]["servings"] == 9


async def test_a_value_that_the_site_rewrites_goes_back_to_the_agent(room, wordpress):
    async def only_problem(**arguments):
        stopped = await room.propose(**arguments)
        assert (stopped["state"], stopped["approval"]["state"]) == ("NEEDS_REVIEW", "NOT_REQUESTED"), stopped
        (problem,) = stopped["problems"]
        return problem

    article = new_article()
    with plugin(wordpress, CAPITALIZE):
        problem = await only_problem(**article, custom_fields={"subtitle": "quiet", "servings": 2})
        assert "value of the ACF field subtitle" in problem
        _, post = await published(room, **article | {"version": 2}, custom_fields={"subtitle": "QUIET"})
        assert "draft" not in [row.status for row in rows_of(wordpress, article["title"])]

        problem = await only_problem(**await edit_of(room, post), custom_fields={"colour": "red"})
        assert "value of the custom field colour" in problem
        after = await stored(room, post)
    assert (after["acf"]["subtitle"], after["meta"]["colour"]) == ("QUIET", "")

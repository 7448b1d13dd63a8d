"""The author, date, parent, comment status, custom post types and custom fields, and schedules with a default token."""

from datetime import UTC, datetime, timedelta

import pytest

from tests.support.wordpress.hosting import ALLOWED, RECIPES, hosted_with
from tests.system.e2e.real import fresh_name
from tests.system.editorial.steps import approve, edit_of, new_article, problem_of, published, stored
from tests.system.reads.conftest import newsroom


async def test_a_new_post_gets_its_author_date_and_comment_status_and_keeps_them(any_room):
    article = new_article()
    shown, post = await published(any_room, **article, author="Author1", date="2024-05-03", comment_status="closed")
    assert (shown["author"], shown["date"][:10], shown["comments"]) == ("author1", "2024-05-03", "closed")
    _, later = await published(any_room, **article | {"version": 2, "content": "Stir."})
    for each in (post, later):
        assert (each["author"], each["date_gmt"], each["comment_status"]) == (3, "2024-05-03T12:00:00", "closed")


async def test_an_edit_changes_only_the_named_fields_and_shows_their_old_values(any_room):
    room = any_room
    post = await room.write(title=fresh_name(), content="<p>Plums</p>")
    proposed = await room.propose(**await edit_of(room, post), author=3, date="2024-05-03T09:00:00+02:00")
    screen = await room.desk.asks("approve", proposed["command_id"], "--show", as_json=False)
    assert "author1 (was: editor1)" in screen.stdout
    await room.write(f"posts/{post['id']}", comment_status="closed", content="<p>Damsons</p>")
    assert (await approve(room, proposed))[1]["state"] == "SUCCESS"
    now = await stored(room, post)
    assert (now["author"], now["date_gmt"]) == (3, "2024-05-03T07:00:00")
    assert (now["comment_status"], now["content"]["raw"]) == ("closed", "<p>Damsons</p>")


async def test_manual_change_to_the_same_field_is_not_overwritten(room):
    post = await room.write(title="Plums", content="<p>Plums</p>")
    proposed = await room.propose(**await edit_of(room, post), author="author1")
    await room.write(f"posts/{post['id']}", author=1)
    assert (await approve(room, proposed))[1]["error_code"] == "base_changed"
    assert (await stored(room, post))["author"] == 1


@pytest.mark.services
async def test_pages_share_a_slug_under_different_parents_and_can_move(real_room):
    room, slug = real_room, fresh_name()
    berlin, paris = [await room.write("pages", title=f"{city} {slug}") for city in ("Berlin", "Paris")]
    await room.write("pages", title="Contact", slug=slug)
    article = new_article(post_type="page", slug=slug)
    shown, contact = await published(room, "pages", **article, parent=f"berlin {slug}")
    assert (contact["link"], berlin["link"] in shown["parent"]) == (f"{berlin['link']}{slug}/", True)
    await published(room, "pages", **article | {"version": 2, "content": "Call us."})
    assert "below itself" in await problem_of(room, **await edit_of(room, berlin), parent=contact["id"])
    assert "another page" in await problem_of(room, **await edit_of(room, contact), parent="none")
    _, moved = await published(room, "pages", **await edit_of(room, contact), parent=paris["link"])
    assert moved["link"] == f"{paris['link']}{slug}/"


async def test_invalid_field_values_are_rejected_before_any_write(room):
    assert "Nobody" in await problem_of(room, **new_article(author="Nobody"))
    assert "publish_at" in await problem_of(room, **new_article(date="2999-01-01"))
    assert "no parent" in await problem_of(room, **new_article(parent="About"))
    assert "About" in await problem_of(room, **new_article(parent="About", post_type="page"))
    for name, value in (("date", "2024-02-30"), ("post_type", "recipe"), ("custom_fields", {"price": 4})):
        assert (await room.propose(**new_article(**{name: value})))["field"] == name
    assert (await room.person.get("posts?status=any,trash")).json() == []


async def test_todays_date_publishes_at_once(room):
    today = datetime.now(UTC).date().isoformat()
    _, post = await published(room, **new_article(date=today, language="en"))
    assert (post["status"], post["date_gmt"][:10]) == ("publish", today)


async def test_a_default_token_schedules_months_ahead_unless_effects_limits_it(room):
    publish_at = (datetime.now(UTC) + timedelta(days=360)).isoformat()
    subject, status = await approve(room, await room.propose(**new_article(publish_at=publish_at)))
    assert (status["state"], subject["authorized_until"] > subject["publish_at"]) == ("SCHEDULED", True)
    await room.token("--site blog --effects 2d")
    assert (await room.propose(**new_article(publish_at=publish_at)))["code"] == "schedule_beyond_grant"


async def test_the_approved_url_has_the_proposed_date(real_room, wordpress):
    php = "add_filter('pre_option_permalink_structure', fn() => '/%year%/%postname%/');"
    with hosted_with(wordpress, php):
        _, post = await published(real_room, **new_article(date="2021-05-03"))
        _, moved = await published(real_room, **await edit_of(real_room, post), date="2019-05-03")
    assert ("/2021/" in post["link"], "/2019/" in moved["link"]) == (True, True)


async def test_allowed_types_and_custom_fields_are_written_read_edited_and_unpublished(tmp_path, wordpress):
    editor = wordpress.users["editor"]
    with hosted_with(wordpress, RECIPES):
        async with newsroom(tmp_path, wordpress.url, editor.login, editor.application_password, ALLOWED) as room:
            await room.token("--site blog --unpublish")
            values = {"price": "4.0", "origin": 'Köln & "Bonn" C:\\x'}
            shown, post = await published(room, "recipes", **new_article(post_type="recipe", custom_fields=values))
            assert shown["custom field price"] == "4"
            await room.write(f"recipes/{post['id']}", meta={"margin": "confidential"})
            assert "confidential" not in str(await room.query(post=str(post["id"])))
            shown, post = await published(room, "recipes", **await edit_of(room, post), custom_fields={"price": 4.5})
            assert shown == {"custom field price": "4.5 (was: 4)"}
            assert post["meta"] == {**values, "price": 4.5, "margin": "confidential"}
            for cause, arguments in {
                "show_in_rest": {"custom_fields": {"colour": "red"}},
                "number": {"custom_fields": {"price": "cheap"}},
                "excerpt": {"excerpt": "Sweet"},
                "event": {"post_type": "event"},
            }.items():
                assert cause in await problem_of(room, **new_article(post_type="recipe") | arguments)
            await approve(room, await room.propose(**await edit_of(room, post), unpublish=True))
            assert (await stored(room, post, "recipes"))["status"] == "draft"


async def test_an_author_account_publishes_under_its_own_name_only(tmp_path, wordpress):
    user = wordpress.users["author"]
    async with newsroom(
        tmp_path, wordpress.url, user.login, user.application_password, "own_posts_only = true"
    ) as room:
        assert (await published(room, **new_article(author=user.login)))[1]["author"] == 3
        assert "Editor role" in await problem_of(room, **new_article(author="editor1"))

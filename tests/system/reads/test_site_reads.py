"""An agent finds and reads what people wrote on a site, in the sandbox and on a real WordPress."""

import asyncio
import json
import re

import pytest

from server.endpoints.mcp_server import listed_tool as as_listed
from tests.support.pictures import png
from tests.system.e2e.real import fresh_name

BLOCKS = (
    '<!-- wp:paragraph -->\n<p>You recieve "plums" &amp; 糖.</p>\n<!-- /wp:paragraph -->\n\n<!-- wp:latest-posts /-->'
)


def ids(answer):
    return [int(row["post_id"]) for row in answer["untrusted"]["posts"]]


async def test_post_is_found_by_any_reference_and_a_typo_is_fixed_in_two_calls(any_room):
    room, name = any_room, fresh_name()
    tag = await room.write("tags", name=f"Jam & {name}")
    post = await room.write(title=f"Ann's {name} & jam", slug=name, content=BLOCKS, excerpt="Sweet.", tags=[tag["id"]])
    home, number = post["link"].removesuffix(f"/{name}/"), post["id"]
    names = [number, str(number), name, f"/{name}/", f"{post['link']}?utm=x#top", post["link"].removeprefix("http://")]
    names += [f"{home}/?p={number}", f"{home}/wp-admin/post.php?post={number}&action=edit", f"Ann's {name} & jam"]
    queries = [*({"post": each} for each in names), {"search": post["link"]}, {"search": f"jam {name}"}]
    answers = await asyncio.gather(*(room.query(**query) for query in queries))
    for query, found in zip(queries, answers, strict=True):
        assert found.get("untrusted", {}).get("content") == BLOCKS, (query, found)
        assert (found["untrusted"]["tags"], found["edit"]) == ([f"Jam & {name}"], answers[0]["edit"])
        assert name not in json.dumps(found | {"untrusted": None})
    for other in (f"https://other.invalid/{name}/", f"https://other.invalid/?p={number}", "987654321", "http://[x"):
        assert ids(await room.query(post=other)) == []

    await room.publish(**answers[0]["edit"]["arguments"], replacements=[{"old": "recieve", "new": "receive"}])
    after = (await room.person.get(f"posts/{number}?context=edit")).json()
    assert (after["content"]["raw"], after["tags"]) == (BLOCKS.replace("recieve", "receive"), [tag["id"]])
    again = await room.query(article_id=f"post-{number}", for_edit=True)
    assert (again["untrusted"]["content"], again["edit"]["arguments"]["version"]) == (after["content"]["raw"], 2)


async def test_unpublished_posts_need_their_own_permission(any_room):
    room, name = any_room, fresh_name()
    states = [{"status": each} for each in ("draft", "pending", "private")] + [{"date_gmt": "2099-03-01T00:00:00"}]
    hidden = [(await room.write(title=name, content="Embargo", **state))["id"] for state in states]
    trashed = (await room.write(title=name))["id"]
    await room.person.delete(f"posts/{trashed}")
    await room.propose(site="blog", article_id=name, version=1, title=f"Staged {name}", content="Waiting.")
    for found in await asyncio.gather(room.query(search=name), *(room.query(post=each) for each in hidden)):
        assert (ids(found), "--read-drafts" in found["note"]) == ([], True)

    await room.token("--site blog --read-drafts")
    assert sorted(ids(await room.query(search=name))) == hidden
    assert ids(await room.query(post=trashed)) == []
    private = await room.query(post=hidden[2])
    assert (private["untrusted"]["status"], private["untrusted"]["content"]) == ("private", "Embargo")

    await room.token("--site blog")
    assert (await room.query(command_id=private["command_id"]))["code"] == "read_not_granted"
    assert (await room.propose(**private["edit"]["arguments"], title="Guess"))["code"] == "read_not_granted"


async def test_terms_authors_and_media_are_listed(any_room):
    room, name = any_room, fresh_name()
    parent = await room.write("categories", name=f"Recipes {name}")
    await room.write("categories", name=f"Jam & {name}", parent=parent["id"])
    await room.write("tags", name=name)
    headers = {"Content-Type": "image/png", "Content-Disposition": f"attachment; filename={name}.png"}
    free, attached = [(await room.person.post("media", content=png(n), headers=headers)).json() for n in (1, 2)]
    await room.write(f"media/{attached['id']}", post=(await room.write(title=name, status="private"))["id"])

    async def listed(kind, search=name):
        return (await room.query(read=kind, search=search))["untrusted"][kind]

    assert await listed("categories") == [f"Recipes {name}", f"Recipes {name} > Jam & {name}"]
    assert await listed("tags") == [name]
    assert [(row["id"], row["url"]) for row in await listed("media")] == [(free["id"], free["source_url"])]
    me = (await room.person.get("users/me")).json()
    assert {"id": me["id"], "name": me["name"]} in await listed("authors", None)


async def test_an_unknown_category_lists_the_most_similar_ones_first(room):
    for name in (*(f"Area {number}" for number in range(40)), "Recipes"):
        await room.write("categories", name=name)
    failed = await room.propose(site="blog", article_id="a", version=1, title="A", content="B", categories=["Recipe"])
    assert 'categories: "Recipes", "' in failed["problems"][0]
    assert 'read="categories"' in failed["problems"][0]


@pytest.mark.services
async def test_lookup_resolves_paths_and_old_urls_and_protects_password_posts(real_room):
    room, name = real_room, fresh_name()
    cities = [await room.write("pages", title=f"{city}-{name}") for city in ("berlin", "paris")]
    pages = [(await room.write("pages", title=name, parent=city["id"]))["id"] for city in cities]
    assert sorted(ids(await room.query(post=name))) == pages
    assert (await room.query(post=f"paris-{name}/{name}"))["untrusted"]["post_id"] == str(pages[1])
    assert "edit" not in await room.query(post=f"/london/{name}/")

    post = await room.write(title="Jam", slug=f"old-{name}", content="Members only")
    renamed = await room.write(f"posts/{post['id']}", slug=f"자두-잼-{name}")
    for reference in (post["link"], renamed["link"], f"자두-잼-{name}"):
        assert (await room.query(post=reference))["untrusted"]["post_id"] == str(post["id"])

    await room.write(f"posts/{post['id']}", password="open-sesame")
    for query in ({"post": post["id"]}, {"post": renamed["link"]}, {"search": "Members only"}):
        assert ids(await room.query(**query)) == []
    await room.token("--site blog --read-drafts")
    protected = await room.query(post=post["id"])
    assert protected["untrusted"]["protected"]
    assert "open-sesame" not in json.dumps(await room.remit(f"status {protected['command_id']}"))


async def test_for_edit_returns_the_live_text_once_a_person_has_changed_it(room):
    done = await room.publish(site="blog", article_id="tea", version=1, title="Tea", content="Hot *water*.")
    assert (await room.query(article_id="tea", for_edit=True))["edit"]["arguments"]["content"] == "Hot *water*."
    post_id = (await room.query(post=done["url"]))["untrusted"]["post_id"]
    await room.write(f"posts/{post_id}", content="<p>Ann's text.</p>")
    live = await room.query(article_id="tea", for_edit=True)
    assert (live["untrusted"]["content"], "content" in live["edit"]["arguments"]) == ("<p>Ann's text.</p>", False)

    await room.token("--site blog", agent="other")
    assert (await room.query(search="tea"))["edit"] == live["edit"]
    await room.propose(**live["edit"]["arguments"], title="Green tea")
    assert "unfinished" in (await room.query(post=post_id))["edit"]["note"]

    await room.token("--site blog --no-reads")
    assert "`remit token issue --agent writer`" in (await room.query(article_id="tea", for_edit=True))["note"]


async def test_an_agent_reads_the_draft_that_it_saved_and_others_do_not(room):
    await room.publish(site="blog", article_id="tea", version=1, title="Tea", content="Water.", status="draft")
    (draft,) = (await room.person.get("posts?status=draft")).json()
    assert (await room.query(post=draft["id"]))["edit"]["arguments"]["article_id"] == "tea"
    await room.token("--site blog", agent="other")
    assert ids(await room.query(post=draft["id"])) == []


async def test_long_lists_and_texts_are_paged_and_larger_ones_refused(room):
    written = [(await room.write("pages" if n % 3 else "posts", title=f"Jam {n}"))["id"] for n in range(25)]
    first = await room.query(read="posts")
    second = await room.query(read="posts", cursor=first["cursor"])
    assert (sorted(ids(first) + ids(second)), second.get("cursor")) == (written, None)

    text = "\n".join(f'<p class="a">Zeile {number} 糖</p>' for number in range(4_000))
    pages = [await room.query(post=(await room.write(title="Long", content=text))["id"])]
    while "cursor" in pages[-1]:
        pages.append(await room.query(cursor=pages[-1]["cursor"]))
    assert (len(pages), "".join(page["untrusted"]["content"] for page in pages)) == (4, text)
    assert (await room.query(cursor=f"{pages[0]['command_id']}.5"))["code"] == "invalid_argument"
    assert (await room.query(post=(await room.write(title="Huge", content=text * 9))["id"]))[
        "code"
    ] == "result_too_large"


async def test_with_several_sites_the_agent_is_asked_to_choose(room):
    await room.token()
    assert (await room.query(read="tags"))["fix"].endswith("blog, shop.")
    assert (await room.query(search="jam"))["note"].endswith("blog, shop.")
    assert "tags" in (await room.query(read="tags", site="shop"))["untrusted"]


async def test_the_tool_list_stays_small_and_its_examples_work(room):
    tools = [as_listed(text).model_dump(mode="json", by_alias=True, exclude_none=True) for text in room.tools.texts]
    assert [tool["name"] for tool in tools] == ["propose_publish", "query_command_status"]
    assert len(json.dumps({"tools": tools})) <= 27_500
    examples = [(tool["name"], json.loads(text)) for tool in tools for text in re.findall("{.*}", tool["description"])]
    assert {"post", "search", "read", "content"} <= {name for _, arguments in examples for name in arguments}
    for tool, arguments in examples:
        expected = "command_not_found" if "command_id" in arguments else None
        assert (await room.call(tool, arguments)).get("code") == expected, arguments

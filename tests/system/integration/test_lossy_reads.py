"""Nothing that a read has shortened or masked is written back, and a page says when much of a text is removed."""

import contextlib
import json
import shutil
from functools import partial

import pytest

from server.intents.wrapped.toml_text import toml_lines
from tests.adapters.database.conftest import lite as lite
from tests.adapters.database.conftest import mysql_servers as mysql_servers
from tests.adapters.database.conftest import new_mysql_bed as new_mysql_bed
from tests.adapters.database.conftest import pg as pg
from tests.adapters.database.wrapping import change, wrapped
from tests.repo.tree import ROOT
from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import ConnectorAgent, connected, connector_home
from tests.support.lossy_reads import (
    SECRET,
    WITH_SECRET,
    System,
    check_long_text,
    check_secret,
    fixed,
    is_refused,
    notices,
    prose,
)
from tests.system.reads.conftest import room as room
from tests.testbeds.tools_mcp import Upstream, tool

DECLARED = """name = "page"
summary = "Write the page"
key = "text"
arguments = {{ text = "string" }}
{current}
[systems.api]
url = "{url}"
headers = {{ Authorization = "Bearer ${{secrets.key}}" }}
[[steps]]
name = "put"
request = "PUT /page"
json = {{ text = "${{args.text}}" }}
"""
CURRENT = 'current = { request = "GET /page", value = "body.text", proposed = "args.text" }'


def set_body(text):
    return "shop_sql", change(f"UPDATE page SET body = '{text}' WHERE id = 1")


@contextlib.asynccontextmanager
async def database(db, tmp_path):
    async def read():
        return (await agent.read("shop_sql", sql="SELECT body FROM page"))["untrusted"]["rows"][0][0]

    db.sql("CREATE TABLE page (id integer PRIMARY KEY, body text); INSERT INTO page VALUES (1, 'Hello')")
    await wrapped(desk := connector_home(tmp_path / "home"), db)
    async with connected(desk) as agent:
        yield System(
            agent,
            store=lambda text: db.sql(f"UPDATE page SET body = '{text}'"),
            stored=lambda: db.sql("SELECT body FROM page")[0][0],
            read=read,
            write=set_body,
            long_chars=21_951,
        )


@contextlib.asynccontextmanager
async def python_connector(tmp_path):
    async def read():
        return (await agent.read("pages_get"))["untrusted"]["text"]

    page = tmp_path / "page"
    section = {"file": "text_connector.py", "path": str(page), "key_file": "key"}
    desk = connector_home(tmp_path / "home", {"key": SECRET}, pages=section)
    shutil.copy(ROOT / "tests/testbeds/text_connector.py", desk.home)
    async with connected(desk) as agent:
        yield System(agent, page.write_text, page.read_text, read, lambda text: ("pages_put", {"text": text}))


@contextlib.asynccontextmanager
async def mcp_server(tmp_path):
    async def read():
        return (await agent.read("notes_look"))["untrusted"]["text"]

    def store(text):
        texts.append(text)
        server.answer_with(text)

    def stored():
        saved = [each["arguments"]["text"] for each in server.received() if each["name"] == "save"]
        return (saved or texts)[-1]

    texts = []
    server = Upstream(tmp_path / "server", tool("look", read_only=True), tool("save"))
    await (desk := WrapDesk(tmp_path / "home")).wrapped("notes", command=server.command)
    desk.edit("notes", "save", current={"tool": "look", "value": "text", "proposed": "args.text"})
    async with connected(desk) as agent:
        yield System(agent, store, stored, read, lambda text: ("notes_save", {"text": text}))


@contextlib.asynccontextmanager
async def http_api(api, tmp_path, guard=None, current=CURRENT):
    """The agent reads through a wrapped API. It writes through that too, or without `guard` through an intent."""

    async def read():
        return (await agent.read("wiki_get", id=1))["untrusted"]["body"]["text"]

    def table(method, mode, **keys):
        schema = json.dumps({"type": "object", "properties": {"id": {}, "body": {"properties": {"text": {}}}}})
        return {"mode": mode, "description": "", "input_schema": schema, "request": f"{method} /page", **keys}

    page = {"id": 1, "title": "Tea", "text": ""}
    api.routes["GET /page"] = lambda request: (200, page)
    api.routes["PUT /page"] = lambda request: (204, page.update(json.loads(request.body)) or "")
    description = tmp_path / "api.json"
    description.write_text(json.dumps({"openapi": "3.0.3", "paths": {"/pages": {"post": {}}}}))
    await (desk := WrapDesk(tmp_path / "home")).wrapped("wiki", "--openapi", str(description), "--url", api.url)
    tools = {"get": table("GET", "read"), "edit": table("PUT", "ask", json="${args.body}", **(guard or {}))}
    with (desk.home / "intents/wiki.toml").open("a") as file:
        file.writelines("\n".join(["", f"[tools.{name}]", *toml_lines(keys)]) for name, keys in tools.items())
    (desk.home / "page.toml").write_text(DECLARED.format(url=api.url, current=current))
    (desk.home / "key").touch(mode=0o600)
    (desk.home / "key").write_text(SECRET)
    with desk.settings.open("a") as file:
        file.write('\n[intent.page]\nfile = "page.toml"\nkey_file = "key"\n')
    async with connected(desk) as agent:
        system = partial(System, store=lambda text: page.update(text=text), stored=lambda: page["text"], read=read)
        if guard:
            yield system(agent, write=lambda text: ("wiki_edit", {"id": 1, "body": {"text": text}}))
        else:
            yield system(IntentAgent(desk, agent.send, agent.tools), write=lambda text: ("page", {"text": text}))


class IntentAgent(ConnectorAgent):
    """An intent's arguments have no envelope."""

    async def propose(self, tool, arguments):
        status = await self.send(f"propose_{tool}", {**arguments, "wait_seconds": 20})
        return await self.settled(status) if status.get("next_action") == "wait" else status


PAIR = {"pair": {"read": "get", "noun": "page", "arguments": {"id": "${args.id}"}, "action": "update"}}
PARTIAL = {"current": {"request": "GET /page", "proposed": "args.body", "partial": True}}
SYSTEMS = {
    "sqlite": lambda get: database(get("lite"), get("tmp_path")),
    "postgresql": lambda get: database(get("pg"), get("tmp_path")),
    "mysql": lambda get: database(get("new_mysql_bed")("mysql", is_portable=True), get("tmp_path")),
    "python_connector": lambda get: python_connector(get("tmp_path")),
    "mcp_server": lambda get: mcp_server(get("tmp_path")),
    "api_with_pair": lambda get: http_api(get("api"), get("tmp_path"), PAIR),
    "api_with_current": lambda get: http_api(get("api"), get("tmp_path"), PARTIAL),
    "declared_intent": lambda get: http_api(get("api"), get("tmp_path")),
}


@pytest.fixture(
    params=[pytest.param(name, marks=[pytest.mark.services] * (name in ("postgresql", "mysql"))) for name in SYSTEMS]
)
def serving(request):
    return SYSTEMS[request.param](request.getfixturevalue)


async def test_nothing_that_a_read_left_out_is_lost_unannounced(serving):
    async with serving as system:
        await check_secret(system)
        assert await check_long_text(system) == system.stored()


async def test_nothing_that_a_read_of_a_post_left_out_is_lost_unannounced(room):
    async def edit(**changes):
        found = await room.query(post=str(post["id"]))
        return await room.propose(**found["edit"]["arguments"], **changes)

    secret = await room.write(title="Login", content="teh password is sandbox-editor1")
    assert (await room.query(post=str(secret["id"])))["code"] == "result_has_secret"

    whole = "\n".join(f"<p>{prose(400, seed)}</p>" for seed in range(150))
    post = await room.write(title="Tea", content=whole)
    first_page = (await room.query(post=str(post["id"])))["untrusted"]["content"]
    refused = await edit(content=fixed(first_page), content_format="html")
    assert (refused["code"], "`replacements`" in refused["fix"]) == ("cut_text", True)
    shorter = await edit(content=fixed(first_page).rstrip().rpartition("\n")[0], content_format="html")
    assert all(await notices(room.desk, shorter))
    assert (await room.person.get(f"posts/{post['id']}?context=edit")).json()["content"]["raw"] == whole


async def test_a_passage_that_a_status_shortened_is_not_put_back_into_a_post(room):
    post = await room.write(title="Tea", content=f"<p>{prose(900)}</p>")
    arguments = (await room.query(post=str(post["id"])))["edit"]["arguments"]
    await room.publish(**arguments, content="<p>Gone.</p>", content_format="html")
    found = await room.query(post=str(post["id"]))
    (passage,) = found["untrusted"]["earlier_edits"][0]["content"]
    back = [{"old": "Gone.", "new": passage["old"].removeprefix("<p>")}]
    assert (await room.propose(**found["edit"]["arguments"], replacements=back))["code"] == "cut_text"


async def test_a_value_from_a_status_is_not_written_back_and_no_rule_approves_a_text_that_stops_at_the_cut(
    lite, tmp_path
):
    async with database(lite, tmp_path) as system:
        pass
    desk = system.agent.desk
    rule = ("--intent", "shop", "--agent", "writer", "--for", "1h", "--count", "9")
    assert (await desk.asks("rule", "add", "all", *rule)).code == 0
    async with connected(desk, "--allow-rules") as agent:
        done = await agent.propose(*set_body(whole := prose(10_300)))
        assert done["state"] == "SUCCESS", done
        shown = done["untrusted"]["results"]["call"]["output"]["first_rows"][0]["values"]["body"]
        assert is_refused(await agent.propose(*set_body(fixed(shown))), "cut_text")
        previewed = await agent.send("propose_shop_sql", {"arguments": set_body(fixed(shown))[1], "preview": True})
        assert previewed["refused_with"] == "cut_text"
        waiting = await agent.propose(*set_body(fixed(whole[:10_000])))
        assert (waiting["state"], "where a read cuts" in str(waiting)) == ("AWAITING_APPROVAL", True)
        assert await notices(desk, waiting) == ["removes the last 300 of 10,300 characters"] * 2
    assert system.stored() == whole


async def test_a_mask_for_a_value_that_remit_cannot_compare_needs_a_warned_person(api, tmp_path):
    masked = WITH_SECRET.replace(SECRET, "[redacted]")
    async with http_api(api, tmp_path, current="") as system:
        desk = system.agent.desk
        planned = await system.plan(f"{masked}\n")
        assert "stands for a secret" in await system.agent.page(planned)
    rule = ("--intent", "page", "--agent", "writer", "--for", "1h", "--count", "9")
    assert (await desk.asks("rule", "add", "all", *rule)).code == 0
    async with connected(desk, "--allow-rules") as agent:
        agent = IntentAgent(desk, agent.send, agent.tools)
        assert (await agent.propose("page", {"text": "Plain"}))["state"] == "SUCCESS"
        assert "stands for a secret" in await agent.page(await agent.propose("page", {"text": masked}))
        copied = await ConnectorAgent.propose(agent, "wiki_edit", {"id": 1, "body": {"text": f"{prose(10_000)}[cut]"}})
        assert copied["code"] == "cut_text"
    assert system.stored() == "Plain"

    (tmp_path / "other").mkdir()
    async with python_connector(tmp_path / "other") as system:
        system.store(WITH_SECRET)
        waiting = await system.agent.propose("pages_put", {"text": masked, "is_shown": False})
        assert "stands for a secret" in await system.agent.page(waiting)

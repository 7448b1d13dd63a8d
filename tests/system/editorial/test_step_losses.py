"""An added step shows its risks on its article's page, and asks again for a loss or an edit that the page lacked."""

import asyncio
import subprocess
import sys

import pytest

from server.console.app import console_app
from tests.adapters.database.beds import SqliteBed
from tests.server.console.visitor import Visitor
from tests.support.added_steps import chain_at, states
from tests.support.wrapping.tracker import ISSUE
from tests.system.e2e.world import environment
from tests.testbeds.third_party.servers import installed
from tests.testbeds.tracker_mcp import Tracker

NOT_TEXT = b"caf\xe9\xff\n"
DRAFT = '{ title = "${article.title}" }'
PYTHON_INTENT = """
from pathlib import Path

import pydantic, remit


class Arguments(pydantic.BaseModel):
    path: str
    text: str


async def preview(ctx):
    return remit.compare(ctx, Path(ctx.args.path).read_text(), ctx.args.text)


async def write(ctx):
    Path(ctx.args.path).write_text(ctx.args.text)
    return remit.Result("written")


intent = remit.Intent(
    "banner",
    summary="Replace the banner",
    arguments=Arguments,
    key="text",
    checks=[remit.Check("changed", preview)],
    steps=[remit.Step("write", write)],
)
"""


@pytest.fixture
async def chain(tmp_path):
    (home := tmp_path / "home").mkdir()
    async with chain_at(home) as made:
        yield made


async def wrap(chain, name, *options):
    command = (sys.executable, "-m", "server", "wrap", name, "--yes", "--home", str(chain.home), *map(str, options))
    await asyncio.to_thread(subprocess.run, command, env=environment(), stdin=subprocess.DEVNULL, check=True)
    chain.base = chain.room.desk.settings.read_text()


def step(name, intent, arguments):
    return f'[site.blog.steps.{name}]\nintent = "{intent}"\narguments = {arguments}\n'


def long_text(name):
    return "\n\n".join(f"Paragraph {number} is about {name} and more {name} of all sorts." for number in range(40))


async def warnings(chain, status):
    risks = (await chain.shown(status))["risks"]
    return {risk["kind"]: risk["text"] for risk in risks if risk["gravity"] not in ("label", "note")}


async def asking(chain, status, name):
    """Approve the article, and return the request of its step."""
    rested = await chain.run(status)
    assert states(rested)[name] == "AWAITING_APPROVAL", rested
    (command_id,) = (each["resource_id"] for each in rested["nested_sagas"] if each["name"] == name)
    return {"state": "AWAITING_APPROVAL", "command_id": command_id}


async def give_up(chain, request):
    key = chain.home / "operators/olivia.pem"
    await chain.room.remit(f"cancel {request['command_id']} --operator-key {key}")
    await chain.until(request, lambda view: view.done)


@pytest.mark.services
@pytest.mark.parametrize("ending", ["", "${steps.drafts.id}"], ids=["alone", "with a result"])
async def test_a_file(chain, tmp_path, ending):
    (folder := tmp_path / "files").mkdir()
    latest = folder / "latest.html"
    await wrap(chain, "files", "--", installed("mcp-servers", "mcp-server-filesystem"), folder)
    arguments = f'{{ path = "{latest}", content = "${{article.html}}{ending}" }}'
    await chain.restart(chain.copy("drafts", DRAFT), step("latest", "files.write_file", arguments))

    together = [await chain.article("tea", content=long_text("tea")), await chain.article("jam", content="Jam.")]
    for article in together:
        assert await warnings(chain, article) == {}
    for article in reversed(together):
        assert states(await chain.run(article))["latest"] == "SUCCESS"
    short = await chain.article("figs", content="Figs.")
    assert await warnings(chain, short) == {}
    assert states(await chain.run(short))["latest"] == "SUCCESS"

    edited = await chain.article("plums", content="Plums.")
    latest.write_text("A colleague's work")
    request = await asking(chain, edited, "latest")
    assert "Changed since the article's page was made" in (await warnings(chain, request))["stale_held"]
    assert latest.read_text() == "A colleague's work"
    await chain.sign(request)
    await chain.until(edited, lambda view: view.done)
    assert "Plums." in latest.read_text()

    unseen = await chain.article("pears", content="Pears.")
    latest.write_bytes(NOT_TEXT)
    await give_up(chain, await asking(chain, unseen, "latest"))
    assert latest.read_bytes() == NOT_TEXT

    shown = await chain.article("dates", content="Dates.")
    assert "lost for good" in (await warnings(chain, shown))["possible_loss"]
    assert states(await chain.run(shown))["latest"] == "SUCCESS"


async def test_rows(chain, tmp_path):
    db = SqliteBed(tmp_path)
    db.sql(f"""
        CREATE TABLE log (title text); CREATE TABLE queue (title text); INSERT INTO queue VALUES ('Old');
        CREATE TABLE banner (id integer PRIMARY KEY, title text, body text);
        INSERT INTO banner VALUES (1, 'Old', '{long_text("sales")}');
    """)
    await wrap(chain, "store", "--database", db.path)

    def sql(name, statement):
        return step(name, "store.sql", f'{{ title = "A change", statements = [{{ sql = "{statement}", rows = 1 }}] }}')

    await chain.restart(
        sql("log", "INSERT INTO log VALUES ('${article.title}')"),
        sql("title", "UPDATE banner SET title = '${article.title}' WHERE id = 1"),
        sql("body", "UPDATE banner SET body = '' WHERE id = 1"),
        sql("queue", "DELETE FROM queue"),
    )
    ordinary = {"skip_steps": ["body", "queue"]}
    together = [await chain.article(name, title=name, **ordinary) for name in ("tea", "jam", "figs")]
    for article in together[:2]:
        assert (await warnings(chain, article)).keys() == {"step_problem"}  # the two that are left out
        assert states(await chain.run(article)).items() >= {("log", "SUCCESS"), ("title", "SUCCESS")}
    db.sql("UPDATE banner SET title = 'Theirs'")
    await give_up(chain, await asking(chain, together[2], "title"))
    assert db.sql("SELECT title FROM banner") == [("Theirs",)]

    lossy = await chain.article("plums", title="plums")
    found = await warnings(chain, lossy)
    assert (found["irreversible"].partition(":")[0], "body: " in found["lost_value"]) == ("queue", True)
    for screen in await chain.screens(lossy):
        assert "queue: cannot be undone." in screen.lower()
    assert set(states(await chain.run(lossy)).values()) == {"SUCCESS"}
    assert (db.sql("SELECT * FROM queue"), db.sql("SELECT body FROM banner")) == ([], [("",)])

    # Its page shows no loss, because there is nothing to delete yet.
    late = await chain.article("pears", title="pears")
    db.sql("INSERT INTO queue VALUES ('New')")
    await asking(chain, late, "queue")
    assert db.sql("SELECT * FROM queue") == [("New",)]


async def test_a_custom_intent_that_compares(chain, tmp_path):
    banner = tmp_path / "banner.txt"
    banner.write_text("Welcome")
    (chain.home / "intents/banner.py").write_text(PYTHON_INTENT)
    arguments = f'{{ path = "{banner}", text = "${{article.title}}" }}'
    await chain.restart('[intent.banner]\nfile = "intents/banner.py"', step("banner", "banner", arguments))

    together = [await chain.article(name, title=name) for name in ("tea", "jam", "figs")]
    for article in together[:2]:
        assert states(await chain.run(article)) == {"banner": "SUCCESS"}
    banner.write_text("Theirs")
    await asking(chain, together[2], "banner")
    assert banner.read_text() == "Theirs"


async def wrapped_tracker(chain, tmp_path):
    tracker = Tracker(tmp_path / "tracker")
    tracker.folder.mkdir()
    tracker.store({"issues": dict.fromkeys("123", ISSUE)})
    await wrap(chain, "bugs", "--", *tracker.command)
    return tracker


@pytest.mark.parametrize("kind", ["deletion", "altered_read", "blind"])
async def test_a_loss_without_an_undo_is_a_warning_of_the_article(chain, tmp_path, kind):
    tracker = await wrapped_tracker(chain, tmp_path)
    tracker.edit(1, body="The only copy, to be continued... [truncated]")
    if kind == "deletion":
        await chain.restart(step("tidy", "bugs.delete_issue", "{ issue_number = 1 }"))
    else:
        await chain.restart(step("tidy", "bugs.update_issue", '{ issue_number = 1, body = "${article.title}" }'))
    tracker.set(failing_reads=99 if kind == "blind" else 0)

    article = await chain.article("tea", title="Tea")
    found = await warnings(chain, article)
    assert found.keys() >= {kind, "no_undo"}
    for screen in await chain.screens(article):
        assert "tidy: cannot be undone." in screen.lower()
    visitor = Visitor(console_app(chain.room.at))
    await visitor.logs_in()
    assert "flag state bad" in (await visitor.get("/")).text
    assert states(await chain.run(article)) == {"tidy": "SUCCESS"}


async def test_ordinary_steps_without_an_undo_neither_warn_nor_ask(chain, tmp_path):
    tracker = await wrapped_tracker(chain, tmp_path)
    teaser = "${article.title} is our latest article, and this teaser is long enough to seem cut where it ends..."
    await chain.restart(
        step("comment", "bugs.add_comment", '{ issue_number = 1, body = "${article.title}" }'),
        step("teaser", "bugs.update_issue", f'{{ issue_number = 2, body = "{teaser}" }}'),
    )
    for names in (("tea", "jam"), ("figs",)):
        together = [await chain.article(name, title=name) for name in names]
        for article in together:
            assert await warnings(chain, article) == {}
        for article in together:
            assert set(states(await chain.run(article)).values()) == {"SUCCESS"}
    assert tracker.issue(2)["body"].startswith("figs")

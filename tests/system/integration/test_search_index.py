"""The search index changes no result, and holds nothing that has left the journal."""

import asyncio
import random
from functools import partial
from unittest.mock import patch

import pytest
from sqlalchemy import select

from execution.admin.erasure import erase
from execution.core.calls.attachments import sealed_digest
from execution.core.calls.changes import Change, ChangeAction
from execution.store import migrate, schema
from execution.store.commands import registry, search_blocks
from execution.store.commands.search_query import TextQuery
from execution.store.drivers.engine import database_url, writer_engine
from execution.store.opening import VERSION_TABLE
from execution.views.history.changed_objects import names_of, names_to_look_up, normalize
from execution.views.history.jobs import find_jobs
from execution.views.search import SearchCriteria, search
from server.jobs.journal import name_index
from server.jobs.journal.archive import archive_old_commands, restore_from_archive
from server.jobs.journal.search_blocks import build_search_blocks
from tests.server.setup.wrapping.console import operating
from tests.support.connectors import call, connected
from tests.support.large_journal import large_journal_at, note_change
from tests.support.sampling import sampled

PIECES = (
    *("Straße", "STRASSE", "İstanbul", "ΟΔΟΣ", "caf\u00e9", "cafe\u0301", "\ufb01le", "\uff21\uff22", "㍿", "🙂"),
    *("更新客户的送货地址", "退款", "茶", "ｶﾞｲﾄﾞ", "100%", "a_b", "c\\d", "it's", '"x"', "[*?]", "\x00", "4711"),
    *(" ", " ", "\n", "\u3000"),
)
PRIVATE_WORD = "Zanzibar"


@pytest.fixture(autouse=True)
def small_blocks(monkeypatch):
    monkeypatch.setattr(search_blocks, "BLOCK_ROWS", 4)
    monkeypatch.setattr("execution.store.commands.search_query.FEW_MATCHES_MAX", 4)


@pytest.fixture
async def journal(tmp_path):
    async with large_journal_at(tmp_path) as made:
        yield made


@pytest.fixture(params=["sqlite", pytest.param("moved to postgresql", marks=pytest.mark.services)])
async def either_journal(request, tmp_path):
    url = None if request.param == "sqlite" else request.getfixturevalue("postgres_url")
    async with large_journal_at(tmp_path, url) as made:
        yield made


def awkward_wording(chance):
    return ["".join(chance.choices(PIECES, k=count)) for count in (4, 2, 1)]


def draw_query(chance, texts):
    words = []
    for text in chance.choices(texts, k=chance.choice((1, 1, 2))):
        start = chance.randrange(len(text))
        words.append(text[start : start + chance.choice((1, 2, 3, 4, 5, 6, 12))])
    return chance.choice((str, str.upper, str.lower))(" ".join(words))


def all_pages(find, wanted, conn):
    found, after = find(conn, wanted, 5, None)
    while after is not None:
        page, after = find(conn, wanted, 5, after)
        found += page
    return [getattr(each, "command_id", each) for each in found]


async def found_by(find, at, text, **filters):
    return await at.store.read(partial(all_pages, find, SearchCriteria(tenant=at.tenant, text=text, **filters)))


async def results_everywhere(journal, text):
    of_agent = await journal.agent_search(text)
    assert hasattr(of_agent, "commands") or "invalid_argument" in of_agent.model_dump_json(), of_agent
    return {
        "commands": await found_by(search, journal.at, text),
        "filtered": await found_by(search, journal.at, text, state="SUCCESS", principal="agent:writer"),
        "jobs": await found_by(find_jobs, journal.at, text),
        "agent": [each.command_id for each in getattr(of_agent, "commands", ())],
    }


async def rows_of(table, at):
    return await at.store.read(lambda conn: sorted(conn.execute(select(table))))


async def erase_arguments(at, command_id):
    root = await at.store.read(partial(registry.find, command_id=command_id))
    await erase(at.store, at.clock, sealed_digest(root.params), operator="operator:olivia", reason="asked")


async def private_command(journal):
    """Return a finished command with the private word in its title, in a journal of exactly one block's rows."""
    await journal.grow(2)
    async with connected(journal.desk) as agent:
        private = await agent.run("shop_sql", note_change("Left", title=f"Ann moved to {PRIVATE_WORD}"))
        await agent.run("shop_sql", note_change("Returned"))  # the newest command is never archived
    return private["command_id"]


async def traces_of_private_word(at):
    """Return where the index still has the word. Only the index spells it in lower case."""
    word = PRIVATE_WORD.lower()
    places = set()
    if await at.store.read(partial(search_blocks.blocks_to_search, words=[word])) != [search_blocks.NO_BLOCK]:
        places.add("filter")
    if word in str(await rows_of(schema.SEARCH_TEXTS, at)):
        places.add("text")
    return places


def files_with_private_word(home):
    return [file.name for file in home.rglob("*.db*") if PRIVATE_WORD.lower().encode() in file.read_bytes()]


def migrate_again(conn):
    """Take the index out, as in a journal of schema 0020, and let the migration build it."""
    for statement in ("DROP TABLE search_texts", "DROP TABLE search_filters", "DROP INDEX ix_commands_trace"):
        conn.exec_driver_sql(statement)
    conn.execute(VERSION_TABLE.update().values(version_num="0020"))
    migrate.upgrade(conn)


async def test_the_index_finds_what_reading_every_command_finds(either_journal):
    journal = either_journal
    async with connected(journal.desk) as agent:
        plan = await agent.run_plan(call("shop_sql", **note_change("Paid", title="Quittung 退款")))
        await agent.propose("shop_sql", note_change("Waits", title="Große Straße"), reason="送货", request_id="R-4711")
    await journal.grow(24, awkward_wording)
    rows = await rows_of(schema.SEARCH_TEXTS, journal.at)
    await erase_arguments(journal.at, rows[3].root_id)
    chance = random.Random(1)
    texts = [*PIECES, *(row.text for row in rows), *(row.root_id for row in rows[:5])]
    queries = ["quittung", "退", "GROSSE", "ticket-1", "nowhere", "%", "\x00", rows[0].root_id, rows[0].root_id[9:15]]
    queries += [rows[0].object_name[-8:], " ".join("e" * 99), "İstan 退款"]
    queries += [draw_query(chance, texts) for _ in range(sampled(15, full=200))]  # a token has 500 queries
    with_results = 0
    for text in queries:
        with patch.object(TextQuery, "narrow", lambda _query, _conn, conditions: conditions):
            expected = await results_everywhere(journal, text)
        assert await results_everywhere(journal, text) == expected, text
        with_results += all(expected.values())
    assert with_results > len(queries) / 3
    assert await found_by(find_jobs, journal.at, "quittung") == [plan["command_id"]]


async def test_the_migration_indexes_earlier_commands_as_admission_does(either_journal):
    at = either_journal.at
    with patch.object(search_blocks, "BLOCK_ROWS", 500):
        await either_journal.grow(110, awkward_wording)
    await erase_arguments(at, (await rows_of(schema.SEARCH_TEXTS, at))[3].root_id)
    before = await rows_of(schema.SEARCH_TEXTS, at)
    await at.store.transact(migrate_again)
    assert await rows_of(schema.SEARCH_TEXTS, at) == before


async def test_archiving_and_erasure_clear_the_index_and_a_restore_refills_it(either_journal):
    at = either_journal.at
    command_id = await private_command(either_journal)
    await build_search_blocks(at.store)
    assert await traces_of_private_word(at) == {"filter", "text"}

    await archive_old_commands(at, older_than_s=0)
    assert await traces_of_private_word(at) == set()

    await build_search_blocks(at.store)
    assert await restore_from_archive(at, command_id)
    assert await found_by(search, at, PRIVATE_WORD) == [command_id]

    await build_search_blocks(at.store)
    await erase_arguments(at, command_id)
    assert await traces_of_private_word(at) == set()
    assert await found_by(search, at, command_id[-8:]) == [command_id]


async def test_no_file_keeps_the_text_of_an_archived_command_even_if_its_archive_is_migrated(tmp_path):
    async with large_journal_at(tmp_path) as journal:
        await private_command(journal)
        await build_search_blocks(journal.at.store)
        archive = await archive_old_commands(journal.at, older_than_s=0)
    engine = writer_engine(database_url(archive.file))
    with engine.begin() as conn:
        migrate_again(conn)
    engine.dispose()
    assert PRIVATE_WORD.encode() in archive.file.read_bytes()
    assert files_with_private_word(journal.desk.home) == []


async def test_a_restored_backup_is_searchable_but_no_file_keeps_erased_text(tmp_path):
    async with large_journal_at(tmp_path) as journal:
        command_id = await private_command(journal)
        await build_search_blocks(journal.at.store)
    home = journal.desk.home
    assert files_with_private_word(home) == ["remit.db"]
    backup = (home / "remit.db").read_bytes()
    async with operating(journal.desk) as operator:
        await erase_arguments(operator.at, command_id)
    assert files_with_private_word(home) == []

    (home / "remit.db").write_bytes(backup)
    async with operating(journal.desk) as operator:
        assert await found_by(search, operator.at, "she asked.") == [journal.original_id]
        assert await traces_of_private_word(operator.at) == set()
    assert files_with_private_word(home) == []


async def test_a_filter_that_was_built_before_an_erasure_is_not_stored(journal):
    command_id = await private_command(journal)
    rows = await journal.at.store.read(search_blocks.rows_of_next_block)
    bits = search_blocks.build_filter(rows)
    await erase_arguments(journal.at, command_id)
    await journal.at.store.transact(partial(search_blocks.store_block, rows=rows, bits_by_bucket=bits))
    assert await traces_of_private_word(journal.at) == set()


async def test_the_index_holds_no_arguments_or_values_of_rows(journal):
    (row,) = await rows_of(schema.SEARCH_TEXTS, journal.at)
    assert "add a note" in row.text
    assert "moved" not in str(row).lower()
    assert "ann lee" not in str(row).lower()


async def test_a_search_does_not_reveal_that_a_hidden_command_matches(journal):
    at = journal.at
    await journal.grow(2, lambda _: ("Add a customer", "", ""))

    async def count_for(agent, word):
        wanted = registry.RootFilter(tenant=at.tenant, text=TextQuery(words=[word], agent=agent))
        roots, _ = await at.store.read(partial(registry.page_of_roots, wanted=wanted))
        return len(roots)

    hidden, _ = await rows_of(schema.SEARCH_TEXTS, at)
    assert await count_for("agent:writer", "add") == 2
    assert await count_for("agent:other", "note") == 0
    assert await count_for("agent:other", hidden.object_name) == 1

    for find in (search, find_jobs):
        pages = []
        for text in ("add", "note"):  # only the first also matches the hidden command
            wanted = SearchCriteria(tenant=at.tenant, text=text, visible=lambda root: root.command_id != hidden.root_id)
            pages.append(await at.store.read(partial(find, wanted=wanted, limit=1, after=None)))
        assert pages[0] == pages[1]


async def test_a_worker_builds_the_blocks(either_journal, monkeypatch):
    at = either_journal.at
    await private_command(either_journal)
    monkeypatch.setattr(name_index, "EVERY_S", 0)
    stopping = patch.object(name_index, "index_next_batch", side_effect=asyncio.CancelledError)
    with stopping, pytest.raises(asyncio.CancelledError):
        await name_index.index_periodically(at)
    assert await found_by(search, at, "she asked.") == [either_journal.original_id]
    assert {row.block for row in await rows_of(schema.SEARCH_TEXTS, at)} == {1}


async def test_the_turkish_letters_i_match_each_other_also_in_stored_blocks(either_journal):
    journal = either_journal
    titles = ("Move to İstanbul", "Move to Diyarbak\u0131r", "Move to Bern", "Istanbul again")
    async with connected(journal.desk) as agent:
        done = [await agent.run("shop_sql", note_change(title, title=title)) for title in titles]
    dotted, dotless, _, plain = (each["command_id"] for each in done)
    await build_search_blocks(journal.at.store)
    assert await rows_of(schema.SEARCH_FILTERS, journal.at)
    assert "i\u0307stanbul" in str(await rows_of(schema.SEARCH_TEXTS, journal.at))  # as every release has stored it
    expected = {"istanbul": {dotted, plain}, "İSTANBUL": {dotted, plain}, "DİYARBAKIR": {dotless}}
    for text, command_ids in expected.items():
        found = await results_everywhere(journal, text)
        assert [set(each) for each in found.values()] == [command_ids] * len(found), (text, found)
        changes = (await journal.desk.asks("history", text)).document["changes"]
        assert {each["command_id"] for each in changes} >= command_ids  # and the updates that replaced those values


def test_a_name_with_a_dotted_capital_is_found_in_new_and_earlier_indexes():
    row = Change(kind="row", name="city İzmir", key="city İzmir", action=ChangeAction.DELETE)
    assert "city izmir" in names_of(row)
    assert normalize("city İzmir") in names_to_look_up("city izmir")

"""A newer bookkeeping timestamp stops a deletion, but not an update or its undo. Any other edit stops both."""

import pytest

from adapters.database.markers import Marker
from adapters.database.write import commit
from remit import Rejected
from tests.adapters.database.conftest import on_all_databases, on_servers
from tests.adapters.database.wrapping import change, wrapped
from tests.adapters.database.writing import Writer, numbers
from tests.server.setup.wrapping.conftest import WrapDesk
from tests.support.connectors import call, connected, message
from tests.support.sampling import sampled

OLD = "'2020-01-01 00:00:00'"
NEWER = "'2021-01-01 00:00:00'"
FUTURE = "'2037-01-01 00:00:00'"
MEMBERS = f"""
CREATE TABLE member (id integer PRIMARY KEY, email varchar(20), updated_at timestamp NULL, last_seen_at timestamp NULL,
  deleted_at timestamp NULL, expires_at timestamp NULL, visit_count integer, termin_at timestamp NULL);
CREATE TABLE device (id integer PRIMARY KEY, member_id integer REFERENCES member ON DELETE CASCADE, last_login bigint);
INSERT INTO member VALUES (1, 'a', NULL, NULL, NULL, NULL, 0, NULL), (2, 'b', {OLD}, {OLD}, NULL, {OLD}, 0, {OLD});
INSERT INTO device VALUES (7, 2, 1600000000);
"""
UPDATE = "UPDATE member SET email = 'n', updated_at = CURRENT_TIMESTAMP WHERE id = 2"
DELETE = "DELETE FROM member WHERE id = 2"


def notes(proposed):
    return " ".join(proposed.preview.changes.notes)


def emails(db, condition):
    return [row[0] for row in db.sql(f"SELECT email FROM member WHERE {condition} ORDER BY id")]


@on_all_databases
@pytest.mark.parametrize("is_touched_before_the_page", [True, False])
async def test_an_update_runs_and_its_undo_keeps_the_newer_time(db, is_touched_before_the_page):
    proposed = await Writer(db, MEMBERS).propose((UPDATE.replace("id = 2", "id > 0"), 2))
    assert notes(proposed) == ""
    db.sql(f"UPDATE member SET updated_at = {NEWER}")
    await proposed.apply()
    undo = await proposed.propose_undo()
    db.sql(f"UPDATE member SET updated_at = {FUTURE} WHERE id = 2")
    if is_touched_before_the_page:
        undo = await proposed.propose_undo()
        assert undo.changes[1].after["updated_at"].startswith("2037")
    assert ("member.updated_at" in notes(undo)) == is_touched_before_the_page
    assert "member.updated_at" in (await undo.apply()).result.notice
    assert (emails(db, f"updated_at = {NEWER}"), emails(db, f"updated_at = {FUTURE}")) == (["a"], ["b"])


async def test_on_update_does_not_replace_the_kept_time(my):
    stamp = "updated_at timestamp NULL ON UPDATE CURRENT_TIMESTAMP"
    schema = f"CREATE TABLE member (id int PRIMARY KEY, email text, {stamp}); INSERT INTO member VALUES (2, 'b', {OLD})"
    done = await Writer(my, schema).run(UPDATE)
    my.sql(f"UPDATE member SET updated_at = {FUTURE}")
    await done.undo()
    assert emails(my, f"updated_at = {FUTURE}") == ["b"]


@on_all_databases
async def test_new_activity_stops_a_deletion(db):
    writer = Writer(db, MEMBERS)
    for activity, row in [
        (f"UPDATE member SET last_seen_at = {NEWER}", "member 2"),
        (f"UPDATE member SET updated_at = {NEWER}", "member 2"),
        ("UPDATE device SET last_login = 1700000000", "device 7"),
    ]:
        proposed = await writer.propose(DELETE)
        db.sql(activity)
        error = await writer.refused(proposed.apply())
        assert error.code == "current_value_changed"
        assert row in error.message


@on_all_databases
async def test_any_other_edit_stops_the_write_and_its_row_is_named(db):
    writer = Writer(db, MEMBERS)
    for sql, edit in [
        (DELETE, f"deleted_at = {OLD}"),
        (DELETE, f"deleted_at = {NEWER}"),
        (DELETE, f"expires_at = {NEWER}"),
        (DELETE, f"termin_at = {FUTURE}"),
        (DELETE, f"last_seen_at = {NEWER}, visit_count = 1"),
        (DELETE, f"last_seen_at = {OLD}"),
        (DELETE, "last_seen_at = NULL"),
        (DELETE, f"last_seen_at = {OLD}"),
        (f"{DELETE} AND last_seen_at < {FUTURE}", f"last_seen_at = {NEWER}"),
        (UPDATE.replace("CURRENT_TIMESTAMP", FUTURE), f"updated_at = {NEWER}"),
        (UPDATE, "email = 'c'"),
        (f"{DELETE} AND email = 'c'", "email = 'd'"),
        ("DELETE FROM member WHERE email = 'a'", "email = 'a'"),
    ]:
        proposed = await writer.propose(sql)
        db.sql(f"UPDATE member SET {edit} WHERE id = 2")
        error = await writer.refused(proposed.apply())
        assert (error.code, error.message.rpartition(": ")[2]) == ("current_value_changed", "member 2."), edit


@on_servers
@pytest.mark.parametrize("sql", [UPDATE, DELETE])
async def test_a_time_that_moves_just_before_the_lock_stops_only_a_deletion(db, monkeypatch, sql):
    proposed = await Writer(db, MEMBERS).propose(sql)
    run = commit.run

    async def touch_first(*arguments):
        db.sql(f"UPDATE member SET updated_at = {NEWER} WHERE id = 2")
        return await run(*arguments)

    monkeypatch.setattr(commit, "run", touch_first)
    if sql == UPDATE:
        await (await proposed.apply()).undo()
    else:
        with pytest.raises(Rejected, match="current_value_changed"):
            await proposed.apply()
    assert emails(db, f"updated_at = {NEWER}") == ["b"]


@pytest.mark.parametrize(
    ("assignment", "edit"),
    [
        ("deleted_at = CURRENT_TIMESTAMP", f"deleted_at = {FUTURE}"),
        ("termin_at = CURRENT_TIMESTAMP", "termin_at = datetime('now', '+1 minute')"),
        ("updated_at = datetime('now', '+1 day')", f"updated_at = {FUTURE}"),
        ("updated_at = CURRENT_TIMESTAMP", f"updated_at = {OLD}"),
        ("updated_at = CURRENT_TIMESTAMP", f"updated_at = {FUTURE}, email = 'x'"),
    ],
)
async def test_any_other_edit_stops_the_undo(lite, assignment, edit):
    writer = Writer(lite, MEMBERS)
    done = await writer.run(f"UPDATE member SET email = 'n', {assignment} WHERE id = 1")
    lite.sql(f"UPDATE member SET {edit}")
    assert (await writer.refused(done.undo())).code == "changed_since"


@on_all_databases
async def test_new_activity_stops_the_undo_of_an_insert(db):
    writer = Writer(db, MEMBERS)
    done = await writer.run(f"INSERT INTO member (id, email, last_seen_at) VALUES (3, 'c', {OLD})")
    undo = await done.propose_undo()
    db.sql(f"UPDATE member SET last_seen_at = {NEWER}")
    assert "last_seen_at" in (await writer.refused(done.propose_undo())).message
    assert (await writer.refused(undo.apply())).code == "changed_since"


async def members(db, tmp_path):
    db.sql(MEMBERS)
    desk = WrapDesk(tmp_path / "home")
    await wrapped(desk, db)
    return connected(desk)


@on_all_databases
async def test_a_plan_and_its_undo_run_on_touched_rows(db, tmp_path):
    async with await members(db, tmp_path) as agent:
        statements = (UPDATE.replace("2", "1"), UPDATE, DELETE)
        waiting = await agent.plan(*(call("shop_sql", **change(sql)) for sql in statements))
        db.sql(f"UPDATE member SET updated_at = {NEWER}, last_seen_at = {NEWER} WHERE id = 1")
        done = await agent.approve(waiting)
        assert (done["state"], emails(db, "id > 0")) == ("SUCCESS", ["n"])
        db.sql(f"UPDATE member SET updated_at = {FUTURE}")
        assert (await agent.undo(done))["state"] == "SUCCESS"
    assert (emails(db, f"updated_at = {FUTURE}"), emails(db, f"updated_at = {OLD}")) == (["a"], ["b"])


async def test_an_undo_with_nothing_left_to_restore(lite, tmp_path):
    async with await members(lite, tmp_path) as agent:
        done = await agent.approve(await agent.propose("shop_sql", change(UPDATE.replace("email = 'n',", ""))))
        lite.sql(f"UPDATE member SET updated_at = {FUTURE} WHERE id = 2")
        undone = await agent.undo(done)
    assert (undone["state"], emails(lite, f"updated_at = {FUTURE}")) == ("SUCCESS", ["b"])
    assert "member.updated_at" in undone["say_to_user"]


async def test_the_agent_learns_which_row_has_changed(lite, tmp_path):
    async with await members(lite, tmp_path) as agent:
        waiting = await agent.propose("shop_sql", change(DELETE))
        lite.sql("INSERT INTO device VALUES (8, 2, NULL)")
        failed = await agent.approve(waiting)
        assert failed["error_code"] == "current_value_changed"
        assert "device 8" in message(failed)
        waiting = await agent.plan(call("shop_sql", **change(UPDATE)), call("shop_sql", **change(DELETE)))
        lite.sql("UPDATE member SET email = 'x'")
        assert "member 2" in message(await agent.approve(waiting))


async def test_a_row_that_changes_between_a_plans_calls_is_named(lite, tmp_path, monkeypatch):
    finish = Marker.commit

    async def edit_afterwards(*arguments):
        result = await finish(*arguments)
        lite.sql("UPDATE member SET email = 'x' WHERE id = 2")
        return result

    monkeypatch.setattr(Marker, "commit", edit_afterwards)
    async with await members(lite, tmp_path) as agent:
        waiting = await agent.plan(*(call("shop_sql", **change(sql)) for sql in ("DELETE FROM device", UPDATE)))
        failed = await agent.approve(waiting)
    assert "in the preview: member 2" in message(failed)
    assert lite.sql("SELECT id FROM device") == [(7,)]


@on_all_databases
async def test_a_trigger_that_stamps_the_row_stops_neither_the_write_nor_the_undo(db):
    if db.is_sqlite:
        touch = "UPDATE member SET updated_at = strftime('%Y-%m-%d %H:%M:%f', 'now') WHERE id = NEW.id"
        trigger = f"CREATE TRIGGER touch AFTER UPDATE ON member BEGIN {touch}; END"
    elif db.is_mysql:
        trigger = "CREATE TRIGGER touch BEFORE UPDATE ON member FOR EACH ROW SET NEW.updated_at = NOW(6)"
    else:
        trigger = """CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN NEW.updated_at = now(); RETURN NEW; END';
        CREATE TRIGGER touch BEFORE UPDATE ON member FOR EACH ROW EXECUTE FUNCTION touch()"""
    visit = "UPDATE member SET visit_count = visit_count + 1"
    proposed = await Writer(db, MEMBERS.replace("timestamp", "timestamp(6)") + trigger).propose(UPDATE)
    db.sql(visit)
    await proposed.apply()
    db.sql(visit)
    assert "stored_differently" not in (await proposed.undo()).result.data
    assert emails(db, "visit_count = 2") == ["a", "b"]


@pytest.mark.services
async def test_many_rows_may_all_be_touched(pg, tmp_path):
    rows = sampled(1_000, full=20_000)
    async with await members(pg, tmp_path) as agent:
        time = "now() - random() * interval '1 year'"
        pg.sql(f"{numbers(rows)} INSERT INTO member SELECT i + 2, 'x', {time}, {time} FROM n")
        waiting = await agent.propose("shop_sql", change(UPDATE.replace("id = 2", "id > 2"), rows))
        pg.sql("UPDATE member SET updated_at = now()")
        assert (await agent.approve(waiting))["state"] == "SUCCESS"
    assert emails(pg, "id > 2") == ["n"] * rows

"""A night that is undone in several rounds ends as if it had fitted into one."""

from random import Random

import pytest

from execution.intents.undo import selection
from tests.adapters.database.beds import SqliteBed
from tests.adapters.database.wrapping import wrapped
from tests.support.agent_work import sql_call, working
from tests.support.connectors import connector_home
from tests.support.sampling import sampled
from tests.system.integration.agent_undo.invoices import causes, column, create_invoices, update

STATUSES = ("new", "review", "closed")


async def undo_everything(operator):
    result = await operator.finishes(await operator.proposes())
    while result["rest"]:
        result = await operator.finishes_rest(result)
    return result


async def test_what_stays_in_one_round_blocks_older_changes_in_the_next(desk, lite, monkeypatch):
    monkeypatch.setattr(selection, "CALLS_MAX", 2)
    create_invoices(lite)
    await wrapped(desk, lite)
    async with working(desk) as bot:
        await bot.sql(update(3, total=0))
        early = await bot.sql(update(1, status="review"))
        await bot.sql(update(2, total=0))
        late = await bot.sql(update(1, status="closed"))
        lite.sql(update(1, status="review"))
        first = await bot.operator.approves(await bot.operator.proposes())
        result = await bot.operator.approves(await bot.operator.proposes_rest(first))
    assert (column(lite, "status")[0], column(lite, "total")) == ("review", [10, 20, 30, 40])
    assert causes(result) == {late: ("edited", ""), early: ("blocked", late)}
    assert result["stays"][0] == first["stays"][0]


async def test_a_plan_and_the_change_between_its_calls_go_into_one_round(desk, lite, monkeypatch):
    monkeypatch.setattr(selection, "CALLS_MAX", 3)
    create_invoices(lite)
    await wrapped(desk, lite)
    async with working(desk) as bot:
        first, second = await bot.plans(sql_call(update(1, total=1)), sql_call(update(2, total=1)))
        between = await bot.sql(update(3, total=1))
        newest = await bot.sql(update(4, total=1))
        now_ms = bot.installation.clock.now_ms()
        times = {newest: now_ms - 1, second: now_ms - 2, between: now_ms - 3, first: now_ms - 4}
        monkeypatch.setattr("execution.intents.undo.jobs.writes_in_period", lambda *_: times)
        monkeypatch.setattr("execution.intents.undo.jobs.write_times", lambda *_: times)
        work = await bot.operator.proposes()
    assert [each["command_id"] for each in work["changes"]] == [newest]


class Night:
    """A bot and a person change three invoices. The values repeat, so an edit can look like an earlier write."""

    def __init__(self, seed, db, bot):
        self.rng = Random(seed)
        self.db = db
        self.bot = bot
        self.commands = []
        self.edits = {}
        self.written = {}
        self.log = []

    def _choose_change(self, *, may_void):
        rows = [row for row in self.db.sql("SELECT id, status, total FROM invoice") if row[1] != "void"]
        number, status, total = self.rng.choice(rows)
        if may_void and len(rows) > 2 and self.rng.random() < 0.15:
            return number, {"status": "void"}
        values = {
            "status": self.rng.choice([each for each in STATUSES if each != status]),
            "total": self.rng.choice([each for each in (1, 2, 3) if each != total]),
        }
        return number, {name: values[name] for name in self.rng.choice((["status"], ["total"], list(values)))}

    async def run_job(self):
        """A person's edit that the bot overwrites is expected again only if that change is undone."""
        is_plan = self.rng.random() < 0.25
        changes = dict(self._choose_change(may_void=True) for _ in range(1 + is_plan))
        # The extra condition keeps a statement from being a duplicate of an earlier one.
        statements = [f"{update(number, **values)} AND {len(self.commands)} >= 0" for number, values in changes.items()]
        if len(statements) > 1:
            ids = await self.bot.plans(*map(sql_call, statements))
        else:
            ids = [await self.bot.sql(statements[0])]
        self.commands += ids
        self.log.append(statements)
        for command_id, (number, values) in zip(ids, changes.items(), strict=True):
            self.written |= {(number, name): value for name, value in values.items()}
            for cell in self.edits.keys() & {(number, name) for name in values}:
                self.edits[cell][1].append(command_id)

    def edit(self):
        """Setting the value that the bot wrote last is no edit, because no read could show it."""
        number, values = self._choose_change(may_void=False)
        while any(self.written.get((number, name)) == value for name, value in values.items()):
            number, values = self._choose_change(may_void=False)
        self.db.sql(update(number, **values))
        self.log.append(f"a person: {update(number, **values)}")
        self.edits |= {(number, name): (value, []) for name, value in values.items()}

    def lost_edits(self, staying):
        return [
            (number, name)
            for (number, name), (value, overwriters) in self.edits.items()
            if staying.keys().isdisjoint(overwriters) and column(self.db, name)[number - 1] != value
        ]


async def undo_random_night(folder, seed):
    folder.mkdir()
    desk = connector_home(folder / "home")
    db = SqliteBed(folder)
    create_invoices(db)
    await wrapped(desk, db)
    async with working(desk) as bot:
        night = Night(seed, db, bot)
        for _ in range(9):
            await night.run_job()
            if night.rng.random() < 0.25:
                night.edit()
        night.edit()
        staying = causes(await undo_everything(bot.operator))
    assert night.lost_edits(staying) == [], "\n".join(map(str, night.log))
    numbers = {command_id: number for number, command_id in enumerate(night.commands)}
    listed = {numbers[each]: (reason, numbers.get(cause)) for each, (reason, cause) in staying.items()}
    return db.sql("SELECT * FROM invoice ORDER BY id"), listed


@pytest.mark.parametrize("seed", range(sampled(2, full=12)))
async def test_rounds_of_three_leave_the_same_data_and_list_as_one_round(tmp_path, monkeypatch, seed):
    at_once = await undo_random_night(tmp_path / "once", seed)
    monkeypatch.setattr(selection, "CALLS_MAX", 3)
    assert await undo_random_night(tmp_path / "rounds", seed) == at_once


@pytest.mark.behaviour("undo.keeps-changes")
async def test_a_large_change_that_stays_hides_no_edit(desk, lite):
    create_invoices(lite, count=600)
    await wrapped(desk, lite)
    async with working(desk) as bot:
        await bot.sql(update(2, total=0))
        early = await bot.sql(update(1, status="review"))
        late = await bot.sql("UPDATE invoice SET status = 'closed' WHERE id > 0", rows=600)
        lite.sql(update(1, status="review"))
        work = await bot.operator.proposes()
    assert causes(work) == {late: ("edited", ""), early: ("blocked", late)}

"""A release reports the commands it cannot finish, before and after an upgrade."""

import asyncio
import sqlite3
from contextlib import closing

import pytest

from execution.admission.intake import Intake
from execution.articles.publishing import saga
from execution.ports.alerts import Alert
from execution.store.opening import HEAD, REVISIONS
from server.app import open_installation
from server.configuration.loader import load_config
from server.setup.installing.upgrade import alert_about_stranded
from server.simulation.engine.next_release import next_release
from tests.support.connectors import connected
from tests.support.database.tickets import CLEAN_UP, CREDIT
from tests.support.database.tickets import shop as shop
from tests.support.desk import Desk
from tests.system.integration.world import PROPOSER, CountedIds, World, proposal

NAME = "SEO_ARTICLE_PUBLISH"


async def of_the_next_release(world: World) -> str:
    """A command that this release cannot finish."""
    catalog = next_release(saga.publish_intent(world.publish))
    intake = Intake(world.store, catalog, world.clock, CountedIds("n"), world.settings)
    return (await intake.propose(proposal(article="article-new", slug="new"), PROPOSER)).command_id


@pytest.mark.behaviour("incident.39")
@pytest.mark.behaviour("upgrade.foretold")
async def test_upgrade_check_lists_commands_the_release_cannot_finish(world: World, office: Desk) -> None:
    begun = await world.until_approval()
    fine = await office.asks("upgrade", "--check")
    assert (fine.code, fine.document["ok"], fine.document["fixes"]) == (0, True, [])
    later = await of_the_next_release(world)
    said = await office.asks("upgrade", "--check")
    assert (said.code, said.document["ok"]) == (1, False)
    assert said.document["definitions"] == [
        {"name": NAME, "version": 6, "finishes": True, "commands": [begun]},
        {"name": NAME, "version": 7, "finishes": False, "commands": [later]},
    ]
    assert "Enable that version of the intent again" in said.document["fixes"][0]
    shown = (await office.asks("upgrade", "--check", as_json=False)).stdout
    assert "NOT SUPPORTED" in shown
    assert later in shown
    assert begun not in shown
    assert (
        "a worker whose release has SEO_ARTICLE_PUBLISH v7" in (await office.asks("why", later, as_json=False)).stdout
    )


async def test_upgrade_check_reports_an_unreadable_plan(world: World, office: Desk) -> None:
    older = await world.until_approval()
    with closing(sqlite3.connect(world.database)) as conn:
        conn.execute("UPDATE commands SET params = json_remove(params, '$.plan.archive') WHERE parent_id IS NULL")
        conn.commit()
    said = await office.asks("upgrade", "--check")
    assert (said.code, said.document["definitions"][0]["finishes"]) == (1, False)
    assert older in (await office.asks("upgrade", "--check", as_json=False)).stdout


async def test_journal_is_not_migrated_if_an_archive_cannot_be_migrated(world: World, office: Desk) -> None:
    with closing(sqlite3.connect(world.database)) as conn:
        conn.execute("UPDATE alembic_version SET version_num = ?", (REVISIONS[-2],))
        conn.commit()
    archive = load_config(office.home).home / "archives" / "2026.db"
    archive.parent.mkdir(exist_ok=True)
    archive.write_bytes(b"no database" * 1000)
    refused = await office.asks("migrate")
    assert (refused.code, "archives/2026.db" in refused.stdout) == (1, True)
    with closing(sqlite3.connect(world.database)) as conn:
        assert conn.execute("SELECT version_num FROM alembic_version").fetchone() == (REVISIONS[-2],)


@pytest.mark.parametrize(("schema", "code", "told"), [(REVISIONS[-2], 0, "run `remit migrate`"), ("9999", 1, "newer")])
async def test_upgrade_check_reads_another_schema_version_without_migrating(
    world: World, office: Desk, schema: str, code: int, told: str
) -> None:
    await world.accepted()
    with closing(sqlite3.connect(world.database)) as conn:
        conn.execute("UPDATE alembic_version SET version_num = ?", (schema,))
        conn.commit()
        said = await office.asks("upgrade", "--check")
        assert (said.code, len(said.document["definitions"])) == (code, 1)
        assert said.document["schema"] == {"journal": schema, "release": HEAD}
        assert told in said.document["fixes"][0]
        assert conn.execute("SELECT version_num FROM alembic_version").fetchone() == (schema,)


@pytest.mark.slow
async def test_upgrade_check_names_the_waiting_commands_that_would_run_differently(shop) -> None:
    async with connected(shop) as agent:
        undo = await agent.propose_undo(await agent.run("shop_sql", CREDIT))
        await agent.propose("shop_sql", CLEAN_UP)
    assert (await shop.asks("upgrade", "--check")).document["deal_with_first"] == []
    with closing(sqlite3.connect(shop.home / "remit.db")) as conn, conn:
        conn.execute("UPDATE alembic_version SET version_num = '0018'")
    said = await shop.asks("upgrade", "--check")
    assert (said.code, said.document["deal_with_first"]) == (0, [undo["command_id"]])
    shown = (await shop.asks("upgrade", "--check", as_json=False)).stdout
    assert ("It is safe" in shown, undo["command_id"] in shown) == (False, True)


async def test_upgrade_check_passes_for_an_unused_home(desk: Desk) -> None:
    said = await desk.asks("upgrade", "--check")
    assert (said.code, said.document["definitions"]) == (0, [])
    assert (await desk.asks("upgrade")).error == "usage"


class Told(Exception):
    """An operator was told."""


class Notifier:
    """Whoever is told first ends the watch."""

    async def alert(self, alert: Alert) -> None:
        raise Told(alert)


@pytest.mark.behaviour("upgrade.foretold")
async def test_due_command_with_a_missing_definition_triggers_an_alert(world: World, office: Desk) -> None:
    world.clock.move_on(-3_600)
    later = await of_the_next_release(world)
    async with open_installation(load_config(office.home)) as at:
        with pytest.raises(Told) as told:
            async with asyncio.timeout(20):
                await alert_about_stranded(at, Notifier())
    (alert,) = told.value.args
    assert (alert.kind, alert.lines[0]) == ("definition.missing", f"{NAME} v7: {later}")
    symptoms = {s["code"]: s for s in (await office.asks("doctor", "--offline")).document["symptoms"]}
    assert f"1 of {NAME} v7" in symptoms["definition_missing"]["detail"]

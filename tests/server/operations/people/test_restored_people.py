"""Access that ended after a backup stays ended through a restore."""

import asyncio
import shutil
from functools import partial

import pytest

from server.app import open_installation
from server.configuration.client_secrets import is_current_secret
from server.configuration.loader import load_config
from server.console.app import console_app
from server.exits import CommandFailed
from server.jobs.outcomes import send_outcomes
from tests.server.console.passkeys import Device
from tests.server.console.visitor import Visitor
from tests.server.operations.people.conftest import URL, Team, in_both, rename, running_team
from tests.server.setup.wrapping.conftest import _SERVING
from tests.support.access.code_flow import ORIGIN, issuer
from tests.support.access.code_flow import desk as desk
from tests.support.access.people import enroll, export, trail
from tests.support.desk import Desk
from tests.system.e2e.world import Home
from tests.system.integration.world import eventually
from tests.testbeds.outcome_receiver import outcome_receiver

OLIVIA = ("--operator", "olivia")
QUERY = "SELECT name FROM customer"


async def back_up(desk):
    """Use another process, as a backup of a running home must."""
    return (
        await asyncio.to_thread(Home(desk.home).remit, "backup", str(desk.home.parent), "--allow-unencrypted")
    ).document["file"]


async def restore(desk, file, *, lost=False):
    if lost:
        await asyncio.to_thread(shutil.rmtree, desk.home)
    done = await desk.asks("restore", file, "--replace")
    assert done.code == 0, done.stdout + done.stderr
    return done.document


async def run(desk, *words):
    done = await desk.asks(*words)
    assert done.code == 0, done.stdout + done.stderr
    return done.document


async def is_settled(team, own, others):
    """Rule that nothing ran after the backup. Return whether only the colleague's proposal is left."""
    for review in (await run(team.desk, "review", "ls"))["reviews"]:
        verdict = "absent" if "absent" in review["verdicts"] else "continue"
        await team.desk.asks("review", "rule", review["review_id"], verdict, "--reason", "checked", *OLIVIA)
    *hers, other = [await team.at.status.view(each["command_id"]) for each in (*own, others)]
    return other.state == "AWAITING_APPROVAL" and all(view.done for view in hers)


@pytest.mark.parametrize("lost", [False, True], ids=["replaced", "lost"])
async def test_a_removed_person_and_passkey_cannot_read_renew_or_approve(tmp_path, lost):
    async with running_team(tmp_path) as team:
        desk, phone = team.desk, await enroll(team, "ben", "--add-device")
        anns, dans = await team.agent("ann.codex"), await team.agent("helper")
        own = [await anns.propose("shop_sql", rename("x")), await anns.plan(*in_both("z", 3))]
        others = await dans.propose("shop_sql", rename("y", 2))
        await team.run("hold", own[0]["command_id"], "--reason", "wait", *OLIVIA)
        assert await team.approve("ben", own[0]) is None
        decision_id = (await team.at.status.view(own[0]["command_id"])).decision_id
        file = await back_up(desk)
        removals = [
            ("people", "remove", "ann"),
            ("people", "remove", "ben", "--passkey", phone.code),
            ("people", "set", "carla", "--no-approve", "--use"),
            ("revoke", "agent", "writer", "--reason", "leaked", *OLIVIA),
        ]
        for words in removals:
            await team.run(*words)

    restored = await restore(desk, file, lost=lost)
    assert (restored["people_unconfirmed"], restored["removed_people"]) == (lost, [] if lost else ["ann"])
    renewal = ("token", "issue", "--agent", "ann.codex", "--access", decision_id, *OLIVIA)
    if lost:
        with pytest.raises(CommandFailed, match="restored"):  # so no gateway, worker or console can start
            await open_installation(load_config(desk.home)).__aenter__()
        for words in (renewal, ("approve", others["command_id"], "--show"), ("people", "confirm-restore")):
            assert (await desk.asks(*words)).error == "people_unconfirmed"
        for words in [("verify",), *removals]:
            await run(desk, *words)
        listed = (await run(desk, "people", "confirm-restore", "--yes"))["people"]
        assert {each["name"]: each["passkeys"] for each in listed} == {"ben": [], "carla": [], "dan": [], "olivia": []}

    await run(desk, "freeze", "off", *OLIVIA)
    await run(desk, "resume", own[0]["command_id"], *OLIVIA)
    assert (await desk.asks(*renewal)).error == "decision_closed"
    assert (await desk.asks("token", "issue", "--agent", "writer", "--intent", "shop", *OLIVIA)).code != 0
    assert load_config(desk.home).settings.operator["carla"].roles == ("use",)
    await asyncio.to_thread(shutil.copy, desk.home / "tokens/ann.codex", desk.home / "tokens/writer")
    async with desk.serving(token=False) as ann:
        team = Team(desk, _SERVING[desk.home][0])
        assert (await ann.read("shop_sql", sql=QUERY))["code"] in ("revoked", "issued_before_restore")
        stolen = Device(console_app(team.at), address=URL)
        stolen.id, stolen.private = phone.id, phone.private
        assert (await stolen.logs_in()).json()["error"] == "not_an_operator"

        await eventually(partial(is_settled, team, own, others), "the end of her proposals")
        assert await team.approve("ann", others) == "unknown_operator"
        assert (await team.at.status.view(own[0]["command_id"])).ending == "cancelled"
        assert team.names() == team.names("crm") == ["a", "b", "c"]
        assert (await export(team, "customer"))[1].count("The journal was restored") == 1
    assert [entry[1] for entry in await trail(desk)].count("passkey remove") == 1
    await run(desk, "verify")


async def sign_in(desk, name):
    async with issuer(desk) as flow:
        flow.operator = Visitor(console_app(flow.at), ORIGIN)
        await flow.operator.logs_in(name)
        await flow.register(client_name="Claude Code")
        return flow.client_id, await flow.exchange(await flow.code())


async def renews(desk, client_id, tokens):
    async with issuer(desk, client_id) as flow:
        return "access_token" in await flow.refresh(tokens)


@pytest.mark.parametrize("damaged", [None, "remit.db", "remit.toml"])
async def test_only_the_removed_person_cannot_sign_in_again(desk, damaged):
    anns = await sign_in(desk, "ann")
    file = await back_up(desk)
    await run(desk, "people", "remove", "ann")
    if damaged:
        installation = load_config(desk.home).settings.installation.id
        await asyncio.to_thread((desk.home / damaged).write_text, f"damaged {installation}")
    restored = await restore(desk, file)
    assert (restored["people_unconfirmed"], restored["removed_people"]) == (bool(damaged), ["ann"])
    assert (await run(desk, "people", "confirm-restore", "--yes"))["confirmed"] == bool(damaged)
    assert sorted(load_config(desk.home).settings.operator) == ["ben", "olivia"]
    assert not await renews(desk, *anns)
    assert await renews(desk, *await sign_in(desk, "ben"))
    async with open_installation(load_config(desk.home)) as at:
        assert (await Visitor(console_app(at), ORIGIN).logs_in("ann")).json()["error"] == "not_an_operator"


@pytest.mark.parametrize("lost", [False, True], ids=["replaced", "lost"])
async def test_a_restore_says_that_people_must_join_again(desk, lost):
    await run(desk, "ls")
    file = await back_up(desk)
    if lost:
        await restore(desk, file, lost=True)
    words = ("people", "confirm-restore", "--yes") if lost else ("restore", file, "--replace")
    assert f"`remit join {ORIGIN}`" in " ".join((await desk.asks(*words, as_json=False)).stdout.split())


async def test_a_home_that_is_older_than_the_backup_brings_nobody_back(desk, tmp_path):
    await run(desk, "ls")
    standby = Desk(await asyncio.to_thread(shutil.copytree, desk.home, tmp_path / "standby"))
    await run(desk, "people", "remove", "ann")
    assert (await restore(standby, await back_up(desk)))["people_unconfirmed"]
    assert "ann" not in load_config(standby.home).settings.operator


async def test_a_copied_home_needs_a_confirmation_of_its_people_or_of_the_move(desk, tmp_path):
    await run(desk, "ls")
    for name, words in {"restored": ("people", "confirm-restore", "--yes"), "moved": ("confirm-move",)}.items():
        copy = Desk(await asyncio.to_thread(shutil.copytree, desk.home, tmp_path / name))
        assert (await copy.asks("ls")).error == "people_unconfirmed"
        await run(copy, *words)
        await run(copy, "ls")


@pytest.mark.parametrize("history", ["removed", "added again", "journal lost", "settings lost", "home lost", "renewed"])
async def test_a_removed_bots_proposal_stays_cancelled(tmp_path, history):
    add = ("bot", "add", "sync", "--owner", "dan", "--system", "shop", "--until", "9d", *OLIVIA)
    remove = ("bot", "remove", "sync", *OLIVIA)
    async with running_team(tmp_path) as team:
        desk = team.desk
        bot = await run(desk, *add)
        own = await (await team.agent(bot["agent"], decision_id=bot["decision_id"])).propose("shop_sql", rename("x"))
        others = await (await team.agent("helper")).propose("shop_sql", rename("y", 2))
        file = await back_up(desk)
        await run(desk, "bot", "renew", "sync", "--until", "5d", *OLIVIA)
        if history != "renewed":
            await run(desk, *remove)
        if history == "added again":
            await run(desk, *add, "--read-only")
        bots = await run(desk, "bot", "ls")
    if lost := {"journal lost": "remit.db", "settings lost": "remit.toml"}.get(history):
        (desk.home / lost).unlink()

    restored = await restore(desk, file, lost=history == "home lost")
    assert restored["removed_bots"] == ([] if history in ("home lost", "renewed") else ["sync"])
    if history == "home lost":
        await run(desk, *remove)
    await run(desk, "people", "confirm-restore", "--yes")
    assert await run(desk, "bot", "ls") == bots
    await run(desk, "freeze", "off", *OLIVIA)
    async with desk.serving(token=False):
        team = Team(desk, _SERVING[desk.home][0])
        if history == "renewed":
            await eventually(partial(is_settled, team, [], own), "the bot's waiting proposal")
        else:
            await eventually(partial(is_settled, team, [own], others), "the end of the bot's proposal")
            assert (await team.at.status.view(own["command_id"])).ending == "cancelled"
        assert team.names() == ["a", "b", "c"]
    await run(desk, "verify")


@pytest.mark.parametrize("is_journal_lost", [False, True])
async def test_a_restore_keeps_a_bots_later_secret_and_webhook_and_its_unsent_outcome(tmp_path, is_journal_lost):
    with outcome_receiver() as former, outcome_receiver() as receiver:
        async with running_team(tmp_path) as team:
            desk = team.desk
            options = ("--owner", "dan", "--system", "shop", "--secret", "--webhook", former.url, *OLIVIA)
            bot = await run(desk, "bot", "add", "sync", *options)
            agent = await team.agent(bot["agent"], decision_id=bot["decision_id"])
            command = await agent.propose("shop_sql", rename("x"))
            await team.approve("ben", command)
            await agent.ended(command)
            file = await back_up(desk)
            later = await run(desk, "bot", "secret", "sync", "--overlap", "0", *OLIVIA)
            await run(desk, "webhook", "set", "sync", receiver.url, *OLIVIA)
        if is_journal_lost:
            (desk.home / "remit.db").unlink()
        assert (await restore(desk, file))["removed_bots"] == []
        await run(desk, "people", "confirm-restore", "--yes")
        async with open_installation(load_config(desk.home)) as at, asyncio.TaskGroup() as group:
            client = at.config.settings.client["sync"]
            now_ms = at.clock.now_ms()
            assert [is_current_secret(client, each["client_secret"], now_ms) for each in (bot, later)] == [False, True]
            sender = group.create_task(send_outcomes(at))
            await receiver.hears(command, "succeeded")
            sender.cancel()
        assert former.posts == []

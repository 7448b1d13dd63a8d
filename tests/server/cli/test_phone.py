"""Learning that something waits: desktop notifications, alerts that name the change, and adding a phone."""

import asyncio
import base64
import json
import re
import sys
import tomllib
from contextlib import aclosing, suppress
from types import SimpleNamespace
from unittest.mock import AsyncMock
from xml.etree import ElementTree

import pytest
import segno

from adapters.notify import webhook
from adapters.notify.desktop import DesktopNotifier
from execution.core.quiescence import Bounds
from execution.ports import WebhookEvent
from execution.ports.alerts import Alert
from execution.store.batches.outage_log import OutageLog
from execution.store.errors import StoreUnavailable
from execution.store.maintenance import diagnostics
from server.app import open_installation
from server.cli.people import phone as _phone
from server.cli.run import up_notices
from server.configuration.loader import load_config
from server.console.app import console_app
from server.intents.ports import build_adapters
from server.jobs.access_watch import AccessWatch
from server.jobs.alerts import digest
from server.jobs.alerts.delivery import AlertSender
from tests.adapters.raw_server import answering, reply, serving
from tests.server.console import passkeys
from tests.support.administration import configure
from tests.support.engine.proposals import flood
from tests.support.engine.reviews import ASKING, left_draft
from tests.support.waiting import until
from tests.system.integration.world import proposal

TITLE = '-x <b>"Jam"</b> & $(tea) \\n'


@pytest.fixture
def program(tmp_path, monkeypatch):
    """Returns a function that puts a program on PATH. The program records its arguments and then runs `code`."""
    (folder := tmp_path / "bin").mkdir()
    monkeypatch.setenv("PATH", str(folder))
    for name in ("DISPLAY", "WAYLAND_DISPLAY", "DBUS_SESSION_BUS_ADDRESS", "WSL_DISTRO_NAME"):
        monkeypatch.delenv(name, raising=False)

    def install(name, code=""):
        (log := folder / f"{name}.log").touch()
        record = f"import json, sys\nprint(json.dumps(sys.argv[1:]), file=open({str(log)!r}, 'a'), flush=True)"
        (folder / name).write_text(f"#!{sys.executable} -S\n{record}\n{code}\n")
        (folder / name).chmod(0o700)
        return SimpleNamespace(
            path=str(folder / name), calls=lambda: list(map(json.loads, log.read_text().splitlines()))
        )

    return install


async def test_text_stays_text_on_each_desktop(program):
    linux, mac, windows = programs = [program(name) for name in ("notify-send", "osascript", "powershell.exe")]
    for each in programs:
        await DesktopNotifier(each.path).show("Remit", TITLE, "http://remit.localhost/a")
    assert linux.calls()[0][-3:] == ["--", "Remit", '-x &lt;b&gt;"Jam"&lt;/b&gt; &amp; $(tea) \\\\n']
    assert mac.calls()[0][-2:] == ["Remit", TITLE]
    script = base64.b64decode(windows.calls()[0][-1]).decode("utf-16-le")
    toast = ElementTree.fromstring(base64.b64decode(re.search(r"FromBase64String\('(.*?)'\)", script)[1]))
    assert ([text.text for text in toast.iter("text")], "Jam" in script) == (["Remit", TITLE], False)


async def test_a_click_opens_the_page_and_an_old_notify_send_still_shows_the_text(program, monkeypatch):
    monkeypatch.setattr("webbrowser.open", (opened := []).append)
    await DesktopNotifier(program("notify-send", "print('default')").path).show("Remit", "Text", "http://console/a")
    old = program("old-notify-send", "sys.exit(sys.argv[1].startswith('--action'))")
    await DesktopNotifier(old.path).show("Remit", "Text", "http://console/b")
    assert (opened, old.calls()[1][-1]) == (["http://console/a"], "Text")


async def test_remit_up_notifies_once_for_each_item_if_there_is_a_desktop(world, office, program, monkeypatch):
    desktop = program("notify-send")
    assert re.match("only this terminal.*add-phone", up_notices.describe_alerts(load_config(office.home)))
    monkeypatch.setenv("DISPLAY", ":0")
    monkeypatch.setattr(up_notices, "DESKTOP_EVERY_S", 0)
    async with (
        open_installation(load_config(office.home)) as at,
        aclosing(up_notices.WaitingNotices(at, None)) as notices,
    ):
        await world.until_approval(proposal(title="Pear jam"))
        for _ in range(2):
            await notices.announce()
        await until(desktop.calls)
        await flood(world, 4)
        await notices.announce()
        await until(lambda: desktop.calls()[1:])
    one, several = desktop.calls()
    assert (one[-1], "4 changes" in several[-2], several[-1][-6:]) == ('Publish "Pear jam"', True, "1 more")
    configure(office, "[alerts]\ndesktop = false")
    assert up_notices.desktop_of(load_config(office.home)) is None


@pytest.mark.parametrize("titles", [True, False])
async def test_an_alert_to_ntfy_names_the_change_without_a_clickable_link_in_it(world, office, caplog, titles):
    command_id = await world.until_approval(proposal(title="Jam at https://agent.test/x"))
    async with serving(answering(reply(200, b"{}"))) as ntfy:
        configure(office, f'[notify.phone]\nformat = "ntfy"\nurl = "{ntfy.url}/my-topic?auth=abc"')
        configure(office, f"[console]\nenabled = true\n[alerts]\ntitles = {str(titles).lower()}")
        async with open_installation(load_config(office.home)) as at, aclosing(build_adapters(at)) as outside:
            (alert,) = await digest.claim_due_alerts(at, world.clock.now_ms() + digest.WRITTEN_WITHIN_MS)
            await AlertSender(ports=outside.ports, ids=at.ids, config=at.config, names=("phone",)).alert(alert)
    head, _, body = ntfy.requests[0].partition(b"\r\n\r\n")
    message = json.loads(body)
    assert (head.split()[1], message["topic"]) == (b"/?auth=abc", "my-topic")
    assert message["click"].endswith(f"/approvals/{command_id}")
    assert message["message"].startswith('To approve: Publish "Jam at https[:]//agent[.]test/x"') == titles
    assert "Jam" not in caplog.text


async def test_the_public_ntfy_server_gets_only_the_summary_and_the_link(world, office, monkeypatch):
    monkeypatch.setattr(webhook, "PUBLIC_NTFY_HOST", "127.0.0.1")
    command_id = await world.until_approval(proposal(title="Refund Ann Lee"))
    async with serving(answering(reply(200, b"{}"))) as ntfy:
        configure(office, f'[notify.phone]\nformat = "ntfy"\nurl = "{ntfy.url}/my-topic"\n[console]\nenabled = true')
        async with open_installation(load_config(office.home)) as at, aclosing(build_adapters(at)) as outside:
            (alert,) = await digest.claim_due_alerts(at, world.clock.now_ms() + digest.WRITTEN_WITHIN_MS)
            await AlertSender(ports=outside.ports, ids=at.ids, config=at.config, names=("phone",)).alert(alert)
    message = json.loads(ntfy.requests[0].partition(b"\r\n\r\n")[2])
    assert "Ann Lee" in alert.changes[0]
    assert message["title"] == message["message"] == f"Remit: {alert.summary}"
    assert message["click"].endswith(f"/approvals/{command_id}")


@pytest.mark.parametrize(
    ("server", "is_public"),
    [(_phone.NTFY_URL, True), ("https://NTFY.sh.:443", True), ("https://ntfy.sh.example.org", False)],
)
async def test_the_public_server_is_recognized_by_its_host(server, is_public):
    """The requests are only prepared, and never sent."""
    events = [WebhookEvent(event_id="a", kind="remit.test", data={"summary": "s", "lines": each}) for each in "xy"]
    async with aclosing(webhook.WebhookEndpoint(f"{server}/topic", "", Bounds(), float, body_format="ntfy")) as ntfy:
        first, second = (ntfy.send(event).request_digest for event in events)
    assert (first == second) == is_public


async def test_a_review_is_not_held_back_by_an_approval_that_still_waits(world, office):
    async with open_installation(load_config(office.home)) as at:
        await flood(world, 1)
        sent_ms = max(at.clock.now_ms(), world.clock.now_ms()) + digest.WRITTEN_WITHIN_MS
        assert await digest.claim_due_alerts(at, sent_ms)
        await left_draft(world)
        await office.asks(*ASKING)
        later_ms = max(at.clock.now_ms(), world.clock.now_ms()) + digest.WRITTEN_WITHIN_MS + digest.CAUGHT_UP_MS
        (alert,) = await digest.claim_due_alerts(at, later_ms)
    assert (later_ms - sent_ms < 15 * 60_000, alert.changes[0][:10]) == (True, "To review:")


async def test_an_outage_of_the_journal_raises_one_alert_and_its_end_another(office, monkeypatch):
    states, kinds = iter([False, True, False, False, False, False, True, True]), []

    async def claim(at, now_ms):
        if (is_up := next(states, None)) is None:
            raise asyncio.CancelledError
        clock.passed_s += 30
        if not is_up:
            raise StoreUnavailable("the database refuses connections")
        return ()

    async def alert(sent):
        kinds.append(sent.kind)

    async def read_position(work):
        return clock.passed_s

    clock = SimpleNamespace(passed_s=0, now_ms=lambda: 0, awake_s=lambda: clock.passed_s)
    monkeypatch.setattr(digest, "claim_due_alerts", claim)
    monkeypatch.setattr(digest, "TURN_S", 0)
    monkeypatch.setattr(digest.AccessWatch, "check", AsyncMock())
    store = SimpleNamespace(outage=OutageLog(), hot=read_position)
    at = SimpleNamespace(clock=clock, catalog=SimpleNamespace(servers={}), store=store)
    with suppress(asyncio.CancelledError):
        await digest.send_digests_periodically(at, SimpleNamespace(alert=alert))
    assert kinds == ["journal.unavailable", "journal.available"]


async def test_a_full_disk_is_a_store_error_for_the_alert_job(office, monkeypatch):
    def fill_disk(conn, path):
        conn.execute("PRAGMA max_page_count = 1")
        conn.execute("CREATE TABLE filler AS SELECT zeroblob(50000000)")

    monkeypatch.setattr(diagnostics, "_wal_frames_kept", fill_disk)
    async with open_installation(load_config(office.home)) as at:
        with pytest.raises(StoreUnavailable, match="disk is full"):
            await digest.claim_due_alerts(at, at.clock.now_ms())


STATUS = {"BackendState": "Running", "Self": {"DNSName": "Laptop.tail1.ts.net."}}
SERVING = {"Web": {"laptop.tail1.ts.net:8767": {"Handlers": {"/": {"Proxy": "http://127.0.0.1:8767"}}}}}


@pytest.mark.parametrize("is_confirmed", [True, False])
async def test_one_command_adds_a_phone(office, program, monkeypatch, is_confirmed):
    tailscale, origin = (
        program("tailscale", f"print({json.dumps(STATUS | SERVING)!r})"),
        "https://laptop.tail1.ts.net:8767",
    )
    scanned, questions, make_qr = [], [], segno.make_qr
    monkeypatch.setattr(segno, "make_qr", lambda text, **options: scanned.append(text) or make_qr(text, **options))
    monkeypatch.setattr("typer.confirm", lambda text, default=is_confirmed: questions.append(text) or default)
    monkeypatch.setattr(_phone, "POLL_S", 0.01)
    monkeypatch.setattr(_phone, "WAIT_S", 30)
    configure(office, "[console]\nenabled = true # keep this")
    words = ("people", "add-phone", "--ntfy", "http://127.0.0.1:9")
    adding = asyncio.create_task(office.asks(*words, as_json=False))
    await until(lambda: scanned or adding.done())
    async with open_installation(load_config(office.home)) as at:
        phone = passkeys.Device(console_app(at), address=origin)
        assert "code" in await phone.joins(scanned[0])
    done, settings = await adding, tomllib.loads(office.settings.read_text())
    assert tailscale.calls()[1] == ["serve", "--bg", "--https=8767", "http://127.0.0.1:8767"]
    assert (scanned[0].partition("#")[0], phone.code in questions[-1]) == (f"{origin}/join", True)
    assert (settings["console"]["public_url"], settings["alerts"]["notify"]) == (
        origin,
        ["phone-olivia"] * is_confirmed,
    )
    assert [each["origin"] for each in settings["operator"]["olivia"].get("passkeys", ())] == [origin] * is_confirmed
    assert (done.code, "▀" in done.stdout, "# keep this" in office.settings.read_text()) == (
        not is_confirmed,
        True,
        True,
    )
    topic = load_config(office.home).webhook_url("phone-olivia").value
    assert scanned[1:] == [f"{topic.replace('http', 'ntfy', 1)}?secure=false"] * is_confirmed
    assert ((await office.asks(*words)).document["ntfy_url"] == topic) == is_confirmed


async def test_one_command_adds_a_colleague_who_approves_on_her_phone(office):
    origin = "https://remit.example.org"
    configure(office, "[console]\nenabled = true")
    added = await office.asks("people", "add-phone", "ann", "--approve", "--system", "blog", "--url", origin)
    assert "ann" not in load_config(office.home).settings.operator
    async with open_installation(load_config(office.home)) as at:
        phone = passkeys.Device(console_app(at), address=origin)
        await phone.joins(added.document["url"])
    assert (await office.asks("people", "confirm", "ann", phone.code)).code == 0
    ann = tomllib.loads(office.settings.read_text())["operator"]["ann"]
    assert (ann["roles"], ann["systems"]) == (["approve"], ["blog"])
    assert [each["origin"] for each in ann["passkeys"]] == [origin]


async def add_ann(office, ntfy_url):
    origin = "https://remit.example.org"
    added = await office.asks("people", "add-phone", "ann", "--approve", "--url", origin, "--ntfy", ntfy_url)
    async with open_installation(load_config(office.home)) as at:
        phone = passkeys.Device(console_app(at), address=origin)
        await phone.joins(added.document["url"])
    assert (await office.asks("people", "confirm", "ann", phone.code)).code == 0
    return added.document["ntfy_url"]


@pytest.mark.parametrize("has_old_settings", [False, True])
async def test_a_running_worker_sends_no_alert_to_the_phone_of_a_removed_person(office, has_old_settings):
    configure(office, "[console]\nenabled = true")
    alert = Alert(kind="test", summary="test message", lines=())
    async with serving(answering(reply(200, b"{}"))) as ntfy:
        await add_ann(office, ntfy.url)
        old_settings = office.settings.read_text()
        async with open_installation(load_config(office.home)) as at, aclosing(build_adapters(at)) as outside:
            sender = AlertSender(ports=outside.ports, ids=at.ids, config=at.config, names=("phone-ann",))
            await sender.alert(alert)
            assert len(ntfy.requests) == 1
            assert (await office.asks("people", "remove", "ann")).code == 0
            assert load_config(office.home).settings.alerts.notify == ()
            if has_old_settings:
                office.settings.write_text(old_settings)
            await AccessWatch(at).check()
            await sender.alert(alert)
    assert len(ntfy.requests) == 1


async def test_the_next_person_of_that_name_gets_a_new_topic(office):
    configure(office, "[console]\nenabled = true")
    async with serving(answering(reply(200, b"{}"))) as ntfy:
        first_topic = await add_ann(office, ntfy.url)
        assert (await office.asks("people", "remove", "ann")).code == 0
        second_topic = await add_ann(office, ntfy.url)
        async with open_installation(load_config(office.home)) as at, aclosing(build_adapters(at)) as outside:
            sender = AlertSender(ports=outside.ports, ids=at.ids, config=at.config, names=("phone-ann",))
            await sender.alert(Alert(kind="test", summary="test message", lines=()))
    (request,) = ntfy.requests
    assert second_topic != first_topic
    assert second_topic.endswith(json.loads(request.partition(b"\r\n\r\n")[2])["topic"])


async def test_an_address_that_tailscale_does_not_publish_is_not_used(office, program, monkeypatch):
    tailscale = program("tailscale", f"print({json.dumps(STATUS)!r})")
    monkeypatch.setattr("typer.confirm", lambda text, default: default)
    configure(office, "[console]\nenabled = true")
    for saved in ("", 'public_url = "https://laptop.tail1.ts.net:8767"'):
        configure(office, saved)
        before = office.settings.read_text()
        done = await office.asks("people", "add-phone", as_json=False)
        assert (done.code, office.settings.read_text()) == (1, before)
    assert [words[1] for words in tailscale.calls()].count("--bg") == 2
    assert (await office.asks("people", "add-phone")).error == "tailscale_failed"


async def test_adding_a_phone_without_a_usable_address_changes_nothing(office, program):
    before = office.settings.read_text()
    mistakes = {
        "": "no_address",
        "--url http://remit.example.org": "usage",
        "--url https://192.168.1.2": "usage",
        "--url https://remit.example.org --ntfy https://ntfy.example.org/topic": "usage",
        "ben --url https://remit.example.org": "unknown_operator",
        "--approve --url https://remit.example.org": "usage",
        "olivia --system blog --url https://remit.example.org": "usage",
        "olivia --approve --url https://remit.example.org": "operator_exists",
        "ben --approve --system nothing --url https://remit.example.org": "unknown_system",
    }
    found = {words: (await office.asks("people", "add-phone", *words.split())).error for words in mistakes}
    assert (found, office.settings.read_text()) == (mistakes, before)

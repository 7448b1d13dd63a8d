"""A person who only approves is shown no command, and reads times in her own zone."""

import re
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest

from execution.ports.alerts import Alert
from execution.text.phrases import Quotation, join_phrases
from server.configuration.loader import load_config
from server.console.app import COOKIE
from server.console.layout.terminal_steps import resolve_terminal_steps
from server.console.layout.times import in_zone, render_advice, render_message
from server.jobs.alerts.wording import worded_for_readers
from tests.server.console.visitor import forms, text
from tests.support.console.refunds import refund_shop
from tests.support.desk import furnish

COMMAND = re.compile(r"\bremit [a-z]+|remit\.toml")
RAW_TIME = re.compile(r"\d\dT\d\d:\d\d:\d\dZ")
PAGES = ("/", "/history", "/agents", "/agents/writer", "/acts", "/rules", "/systems", "/freezes", "/access", "/people")


@pytest.fixture
def desk(tmp_path):
    desk = furnish(tmp_path, installation="test", url="https://blog.example", smtp_port=1)
    desk.rewrite("[site.blog]", '[console]\nenabled = true\nport = 8767\n[site.blog]\ntimezone = "Asia/Tokyo"')
    return desk


def with_approver(desk):
    desk.rewrite("[console]", f'[operator.pat]\nkey = "{desk.staffed("pat")}"\nroles = ["approve"]\n[console]')
    return load_config(desk.home).settings


def test_a_step_in_the_terminal_is_shown_only_to_an_administrator(desk):
    settings = with_approver(desk)
    page = str(render_advice("Its sign-in has ended. Run `remit sign-in shop`. Then edit remit.toml. Nothing is lost."))
    assert resolve_terminal_steps(page, settings, "pat") == (
        "Its sign-in has ended. For the next step, ask olivia. Nothing is lost."
    )
    assert "Run <code>remit sign-in shop</code>. Then edit remit.toml." in resolve_terminal_steps(
        page, settings, "olivia"
    )


def test_nobody_can_hide_a_sentence_by_naming_a_command_in_it(desk):
    settings = with_approver(desk)
    words = "It deletes <terminal-step>`remit x`</terminal-step> and 900 rows."
    for page in (render_message(words), render_advice(join_phrases(("It said:", Quotation(words))))):
        assert "and 900 rows" in resolve_terminal_steps(str(page), settings, "pat")


def test_a_refusal_has_the_readers_zone_but_keeps_what_it_quotes():
    said = join_phrases((Quotation("2027-01-08T17:00:00Z"), "ends at 2027-01-08T17:00:00Z, not 2027-13-08T17:00:00Z."))
    assert in_zone(said, ZoneInfo("Asia/Tokyo")) == (
        "2027-01-08T17:00:00Z ends at 9 Jan 2027, 02:00 Asia/Tokyo, not 2027-13-08T17:00:00Z."
    )


def test_an_alert_has_the_homes_zone_and_says_whom_a_command_is_for(desk):
    alert = Alert(kind="a", summary="down since 2027-01-08T17:00:00Z", lines=("It is down. Run `remit doctor`.",))
    alone = worded_for_readers(alert, load_config(desk.home).settings)
    assert (alone.summary, alone.lines) == ("down since Saturday 2027-01-09 at 02:00 JST", alert.lines)
    shared = worded_for_readers(alert, with_approver(desk))
    assert shared.lines == ("It is down. For an administrator: Run `remit doctor`.",)


@pytest.mark.slow
async def test_no_page_gives_an_approver_a_command_or_a_raw_time(tmp_path):
    async with refund_shop(tmp_path) as shop, shop.console("pat") as pat, shop.console("olivia") as olivia:
        stale = await shop.credit(1)
        shop.sql("UPDATE customer SET credit = 70 WHERE id = 1")
        assert (await shop.agent.approve(stale))["error_code"] == "current_value_changed"
        assert "ask writer to propose it again" in text(await pat.command(stale))

        refund = await shop.refund()
        path = f"/approvals/{refund['command_id']}"
        page = await pat.get(path)
        limit = datetime.fromisoformat(re.search(r'up to <time datetime="(.*?)"', page.text)[1])
        later = next(form for form in forms(page) if form.action == f"{path}/later").fields
        in_tokyo = f"{COOKIE}={pat.cookie}; remit-zone=Asia/Tokyo"
        refused = await pat.post(f"{path}/later", later | {"time": "2099-01-01T10:00"}, Cookie=in_tokyo)
        assert f"{limit.astimezone(ZoneInfo('Asia/Tokyo')):%H:%M} Asia/Tokyo" in refused.json()["say"]
        assert (await pat.post(f"{path}/later", later | {"time": f"{limit.astimezone(UTC):%FT%H:%MZ}"})).is_success

        assert "refund (system stripe)" in text(await olivia.get("/freezes"))
        await olivia.does(await olivia.get("/freezes"), "freeze on", subject="freeze:system:stripe", reason="Audit")
        after_approval = text(await pat.get((await pat.approves(refund))["go"]))
        assert "To resume, ask olivia." in after_approval
        assert "refund (system stripe) is frozen" in after_approval

        for shown in [after_approval, *[text(await pat.get(each)) for each in (*PAGES, "/passkeys")]]:
            assert (COMMAND.findall(shown), RAW_TIME.findall(shown)) == ([], []), shown
        assert "remit doctor" in text(await olivia.get("/systems"))

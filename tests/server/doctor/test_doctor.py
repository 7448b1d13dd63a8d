"""`remit doctor`: a healthy home is called healthy, and each planted fault is named with what to do."""

import asyncio
import itertools
import secrets
import shlex
import shutil
import sqlite3
import subprocess
import sys
from collections.abc import Callable
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from capabilities.keys import generate_operator_key, generate_signing_key, save_private_key
from execution.ports import Severity
from execution.store import incarnation
from execution.store.commands import artifacts
from execution.store.fleet import periodic_jobs
from execution.store.maintenance.diagnostics import wal_bytes
from execution.store.opening import open_store
from server.app import open_for_inspection
from server.configuration.loader import ConfigError, load_config
from server.doctor import disk, packages
from server.doctor.clock import record_clock_readings
from server.doctor.files import refuse_if_writable_by_others
from server.doctor.journal import file_symptoms
from server.hosting.processes.processes import run_worker
from server.jobs.alerts import digest
from server.observability.logs import JsonFormatter
from tests.support.desk import OPERATOR, Desk, Finished
from tests.support.engine.heartbeats import record_heartbeat
from tests.system.e2e.world import environment
from tests.system.integration.world import PROPOSER, MovableClock, World, proposal

START_MAX_S = 60.0
WRITTEN_BYTES = 4 * 1024 * 1024


def found(report: Finished) -> dict[str, Any]:
    """Symptoms by code."""
    return {symptom["code"]: symptom for symptom in report.document["symptoms"]}


def test_a_new_home_is_healthy_and_no_secret_of_it_is_shown(desk: Desk) -> None:
    report = desk.remit("doctor")
    assert (report.code, report.document["ok"], report.document["counts"]["problem"]) == (0, True, 0), report.stdout
    assert {
        "clock_not_noted",
        "room_enough",
        "files_private",
        "key_set_usable",
        "issuer_key_usable",
        "operators_can_approve",
        "console_configured",
        "database_readable",
        "commits_are_durable",
        "history_unbroken",
        "sandbox_not_running",
    } <= found(report).keys()
    shown = report.stdout + desk.remit("doctor", as_json=False).stdout
    for secret in (*(desk.home / "keys").glob("*.pem"), *(desk.home / "operators").glob("*.pem")):
        assert secret.read_text().splitlines()[1] not in shown
    assert (desk.home / "secrets" / "blog.password").read_text().strip() not in shown


@pytest.mark.behaviour("people.first-look")
def test_doctor_lists_issues_and_summarizes_passing_checks(desk: Desk) -> None:
    symptoms = desk.remit("doctor", "--offline").document["symptoms"]
    lines = desk.remit("doctor", "--offline", "--all", as_json=False).stdout.splitlines()
    others = [symptom for symptom in symptoms if symptom["severity"] != "fine"]
    for symptom in others:
        assert any(symptom["code"].replace("_", " ") in line for line in lines), symptom
    (fine,) = [line for line in lines if line.startswith("fine ")]
    assert fine.startswith(f"fine     {len(symptoms) - len(others)} checks: ")
    assert len([line for line in lines if line[:1] not in (" ", "")]) < len(symptoms)
    assert " ".join(lines).endswith(desk.remit("doctor", "--offline").document["verdict"])


def test_doctor_says_that_the_agent_user_can_read_real_credentials(desk: Desk) -> None:
    desk.rewrite("\nstart = true\n", "\nstart = false\n")
    report = desk.remit("doctor", "--offline")
    note = found(report)["credentials_readable"]
    assert note["severity"] == "note"
    assert "secrets that your account can read" in report.document["verdict"]
    assert "secrets/blog.password" in note["detail"]
    assert ("--isolated" if sys.platform.startswith("linux") else "another user") in note["fix"]


def test_doctor_shows_lookup_contracts_and_system_time_bounds(desk: Desk) -> None:
    desk.rewrite('max_run_s = 5\nmax_run_source = "the sandbox ends requests after this"\n', "")
    report = desk.remit("doctor", "--offline").document
    lookups = {item["step"]: item for item in report["lookups"]}
    assert lookups["CREATE_WORDPRESS_DRAFT"]["authority"]
    assert lookups["SEND_NOTIFICATION"]["repeat"] == "an operator decides"
    bounds = {item["name"]: item for item in report["bounds"]}
    assert bounds["wordpress blog"]["quiescent_after_s"] is None
    assert bounds["wordpress blog"]["in_doubt"] == "an operator decides"
    assert (bounds["mail"]["max_run_s"], bounds["mail"]["max_run_source"]) == (
        5,
        "the sandbox ends conversations after this",
    )
    assert bounds["publications"]["quiescent_after_s"] > bounds["publications"]["max_run_s"]


def _open_database(home: Path) -> None:
    (home / "remit.db").chmod(0o644)


def _linked_secret(home: Path) -> None:
    secret = home / "secrets" / "blog.password"
    secret.rename(home / "secrets" / "moved")
    secret.symlink_to("missing")


def _writable_settings(home: Path) -> None:
    (home / "remit.toml").chmod(0o666)


def _no_keys(home: Path) -> None:
    (home / "keys" / "jwks.json").unlink()


def _other_issuer(home: Path) -> None:
    (path,) = (home / "keys").glob("*.pem")
    path.unlink()
    save_private_key(generate_signing_key(path.stem), path)


def _other_operator(home: Path) -> None:
    path = home / "operators" / f"{OPERATOR}.pem"
    path.unlink()
    save_private_key(generate_operator_key(OPERATOR), path)


def _client_without_key(home: Path) -> None:
    with (home / "remit.toml").open("a") as settings:
        settings.write('\n[client.nightly]\npublic_key_file = "clients/nightly.pem"\ndecision = "dec_1"\n')


def _misspelt_key(home: Path) -> None:
    settings = home / "remit.toml"
    settings.write_text(settings.read_text().replace("[mail]\n", "[mail]\nprot = 25\n"))


def _no_database(home: Path) -> None:
    for path in home.glob("remit.db*"):
        path.unlink()


def _no_journal(home: Path) -> None:
    (home / "remit.db").write_bytes(b"not a database, and long enough to be taken for one" * 100)


def _other_installation(home: Path) -> None:
    settings = home / "remit.toml"
    lines = settings.read_text().splitlines()
    at = next(index for index, line in enumerate(lines) if line.startswith("id = "))
    lines[at] = 'id = "inst_01kb9zq3m4n5p6q7r8s9t0v1w2"'
    settings.write_text("\n".join(lines))


def _missing_secret(home: Path) -> None:
    (home / "secrets" / "blog.password").unlink()


def _journal_from_the_future(home: Path) -> None:
    with sqlite3.connect(home / "remit.db") as database:
        database.execute("UPDATE store_meta SET clock_high_ms = clock_high_ms + 600000")
    database.close()


@pytest.mark.behaviour("threat.44")
@pytest.mark.parametrize(
    ("plant", "code"),
    [
        (_open_database, "open_permissions"),
        (_linked_secret, "secret_is_a_link"),
        (_writable_settings, "configuration_writable"),
        (_no_keys, "key_set_unusable"),
        (_other_issuer, "issuer_key_not_in_set"),
        (_other_operator, "operator_key_differs"),
        (_client_without_key, "client_key_unusable"),
        (_misspelt_key, "config_invalid"),
        (_missing_secret, "config_invalid"),
        (_no_database, "database_missing"),
        (_no_journal, "database_broken"),
        (_other_installation, "installation_differs"),
        (_journal_from_the_future, "clock_went_back"),
    ],
)
@pytest.mark.behaviour("doctor.finds")
def test_doctor_reports_each_fault_with_a_fix(desk: Desk, plant: Callable[[Path], None], code: str) -> None:
    plant(desk.home)
    report = desk.remit("doctor", "--offline")
    symptom = found(report)[code]
    assert (report.code, symptom["severity"]) == (1, "problem"), report.stdout
    assert symptom["fix"]
    assert "Traceback" not in report.stderr


def test_doctor_suggests_init_for_a_missing_home(tmp_path: Path) -> None:
    report = Desk(tmp_path / "nothing").remit("doctor")
    assert report.code == 1
    assert "remit init" in found(report)["config_invalid"]["fix"]
    assert not (tmp_path / "nothing").exists()


def test_a_copied_home_is_recognised_and_left_as_it_is(desk: Desk, tmp_path: Path) -> None:
    copy = Desk(tmp_path / "copy")
    shutil.copytree(desk.home, copy.home)
    for _ in range(2):  # looking does not settle it
        assert found(copy.remit("doctor", "--offline"))["history_changed"]["severity"] == "warning"


def test_doctor_accepts_an_empty_checkpoint_file_in_an_unused_home(desk: Desk) -> None:
    notes = desk.home / "checkpoints" / "journal.notes"
    notes.parent.mkdir(exist_ok=True)
    notes.touch()
    assert "checkpoints_none" in found(desk.remit("doctor", "--offline"))


def test_doctor_detects_a_clock_change_since_worker_startup(desk: Desk) -> None:
    clock = MovableClock()
    record_clock_readings(desk.home, clock)
    assert "clock_steady" in found(desk.remit("doctor", "--offline"))

    class SetBack(MovableClock):
        def now_ms(self) -> int:
            return super().now_ms() - 90_000

    record_clock_readings(desk.home, SetBack())
    symptom = found(desk.remit("doctor", "--offline"))["clock_was_set"]
    assert symptom["severity"] == "warning"
    assert "+90." in symptom["detail"]


def test_doctor_reports_a_held_write_lock_and_the_process_holding_it(desk: Desk) -> None:
    hold = (
        "import sqlite3, sys; held = sqlite3.connect(sys.argv[1]); held.execute('BEGIN IMMEDIATE'); print('held', "
        "flush=True); sys.stdin.read()"
    )
    words = [sys.executable, "-c", hold, str(desk.home / "remit.db")]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "held\n"
        report = desk.remit("doctor", "--offline")
        process.communicate("")
    symptoms = found(report)
    assert symptoms["write_lock_held"]["severity"] == "problem"
    assert str(process.pid) in symptoms["database_held_by_others"]["detail"]
    assert "write_lock_held" not in found(desk.remit("doctor", "--offline"))


@pytest.mark.behaviour("incident.86")
async def test_long_read_is_reported_and_the_wal_stops_growing_after_it_ends(tmp_path: Path) -> None:
    database = tmp_path / "remit.db"
    store = open_store(database)

    async def log_after_more() -> int:
        """Its size, when some more was written."""
        content = secrets.token_bytes(WRITTEN_BYTES)
        put = partial(artifacts.put, content=content, media_type="image/png", now_ms=1, bytes_max=WRITTEN_BYTES)
        await store.transact(put)
        return wal_bytes(store.engine)

    with closing(sqlite3.connect(database, isolation_level=None)) as reader:
        reader.execute("BEGIN")
        reader.execute("SELECT count(*) FROM events").fetchone()
        held = [await log_after_more() for _ in range(3)]
        assert held[2] - held[1] > WRITTEN_BYTES
        assert "log_held_back" in {symptom.code for symptom in file_symptoms(database)}
    freed = [await log_after_more() for _ in range(4)]
    assert len(set(freed)) == 1
    assert "log_moves_on" in {symptom.code for symptom in file_symptoms(database)}
    await store.close()


@pytest.mark.behaviour("incident.86")
async def test_long_running_read_triggers_alerts_until_it_ends(
    world: World, office: Desk, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(digest, "WAL_BYTES_MAX", WRITTEN_BYTES // 2)
    put = partial(artifacts.put, media_type="image/png", now_ms=1, bytes_max=WRITTEN_BYTES)
    minutes = itertools.count(1)

    async def told() -> list[str]:
        """After some more was written, the next time that something is told."""
        await world.store.transact(partial(put, content=secrets.token_bytes(WRITTEN_BYTES)))
        now_ms = world.clock.now_ms() + next(minutes) * 3_600_000
        return [alert.kind for alert in await digest.claim_due_alerts(at, now_ms)]

    async with open_for_inspection(load_config(office.home)) as at:
        assert await told() == []
        with closing(sqlite3.connect(world.database, isolation_level=None)) as reader:
            reader.execute("BEGIN")
            reader.execute("SELECT count(*) FROM events").fetchone()
            assert await told() == ["journal.held_back"]
        assert await told() == []


def test_a_package_of_the_same_name_on_pythonpath_is_not_loaded(desk: Desk, tmp_path: Path) -> None:
    (tmp_path / "shadow" / "adapters").mkdir(parents=True)
    (tmp_path / "shadow" / "adapters" / "__init__.py").touch()
    root = environment()["PYTHONPATH"]
    shadowed = environment(PYTHONPATH=f"{tmp_path / 'shadow'}:{root}")
    words = [sys.executable, "-m", "server", "doctor", "--home", str(desk.home), "--json"]
    done = subprocess.run(words, cwd=tmp_path, env=shadowed, capture_output=True, text=True, timeout=60)
    report = Finished(done.returncode, done.stdout, done.stderr)
    assert "packages_mixed" not in found(report)


def test_packages_loaded_from_different_places_are_a_problem(tmp_path, monkeypatch):
    (tmp_path / "adapters").mkdir()
    (tmp_path / "adapters" / "__init__.py").touch()
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.delitem(sys.modules, "adapters")
    origin, _ = packages.check_packages()
    assert (origin.code, origin.severity) == ("packages_mixed", Severity.PROBLEM)
    assert str(tmp_path) in origin.detail


@pytest.mark.behaviour("incident.85")
@pytest.mark.parametrize(
    ("median_s", "code"),
    [(1e-6, "fsync_too_fast"), (0.0008, "fsync_reaches_the_disk"), (0.2, "fsync_slow")],
)
def test_doctor_warns_when_fsync_is_too_fast_or_too_slow(median_s: float, code: str) -> None:
    symptom = disk.fsync_symptom(median_s)
    assert symptom.code == code
    assert (symptom.severity is Severity.WARNING) == (code != "fsync_reaches_the_disk")


async def test_doctor_probes_each_configured_system_without_writing(world: World, office: Desk) -> None:
    report = await office.asks("doctor")
    codes = {(symptom["subject"], symptom["code"]) for symptom in report.document["symptoms"]}
    assert {("wordpress blog", "site_ready"), ("publications", "table_ready"), ("mail", "relay_ready")} <= codes
    assert world.reality().writes == {}
    assert world.reality().messages == ()


async def test_doctor_reports_an_account_that_cannot_see_posts_of_other_users(world: World, office: Desk) -> None:
    office.rewrite('user = "editor1"', 'user = "author1"')
    (office.home / "secrets" / "blog.password").write_text("sandbox-author1\n")
    symptom = found(await office.asks("doctor"))["cannot_see_others"]
    assert symptom["severity"] == "problem"
    assert symptom["subject"].startswith("wordpress")
    assert "Editor" in symptom["fix"]


async def test_a_wrong_password_and_a_missing_table_are_two_problems(world: World, office: Desk) -> None:
    (office.home / "secrets" / "blog.password").write_text("wrong\n")
    world.table.execute("DROP TABLE remit_publications")
    report = await office.asks("doctor")
    symptoms = found(report)
    assert report.code == 1
    assert symptoms["not_authorised"]["subject"].startswith("wordpress")
    assert "remit migrate" in symptoms["table_missing"]["fix"]


@pytest.mark.behaviour("clock.back")
def test_clock_trust_command_recovers_from_a_future_journal_timestamp(desk: Desk) -> None:
    decision_id = desk.remit("access", "open", "--agent", "writer", "--days", "0.001").document["decision_id"]
    issue = ("token", "issue", "--agent", "writer", "--access", decision_id)
    _journal_from_the_future(desk.home)
    assert "remit clock --trust" in found(desk.remit("doctor", "--offline"))["clock_went_back"]["fix"]
    assert desk.remit(*issue).error == "decision_expired"
    assert desk.remit("clock").document["behind_s"] > 590
    assert desk.remit("clock", "--trust").document["behind_s"] == 0
    assert "clock_after_journal" in found(desk.remit("doctor", "--offline"))
    assert desk.remit(*issue).code == 0


@pytest.mark.behaviour("threat.44")
@pytest.mark.behaviour("files.refused")
@pytest.mark.parametrize("opened", [".", "remit.db", "remit.toml", "keys"])
def test_worker_refuses_group_writable_paths_until_the_suggested_fix_is_run(desk: Desk, opened: str) -> None:
    path, config = desk.home / opened, load_config(desk.home)
    path.chmod(path.stat().st_mode | 0o020)
    with pytest.raises(ConfigError) as refused:
        asyncio.run(asyncio.wait_for(run_worker(config, JsonFormatter()), START_MAX_S))
    subprocess.run(shlex.split(refused.value.fix), check=True)
    refuse_if_writable_by_others(config)


@pytest.mark.behaviour("threat.46")
@pytest.mark.behaviour("files.refused")
def test_startup_refuses_keys_in_a_directory_writable_by_others(desk: Desk) -> None:
    (desk.home / "sets").mkdir(mode=0o700)
    (desk.home / "sets" / "today").mkdir(mode=0o700)
    (desk.home / "keys" / "jwks.json").rename(desk.home / "sets" / "today" / "jwks.json")
    desk.rewrite('"keys/jwks.json"', '"sets/today/jwks.json"')
    config = load_config(desk.home)
    refuse_if_writable_by_others(config)
    for opened in ("sets/today/jwks.json", "sets/today", "sets"):
        path = desk.home / opened
        path.chmod(path.stat().st_mode | 0o020)
        with pytest.raises(ConfigError) as refused:
            refuse_if_writable_by_others(config)
        assert refused.value.where == opened
        symptom = found(desk.remit("doctor", "--offline"))["configuration_writable"]
        assert (symptom["severity"], symptom["detail"]) == ("problem", opened)
        subprocess.run(shlex.split(refused.value.fix), check=True)
        refuse_if_writable_by_others(config)


async def test_doctor_reports_pending_approvals_and_the_backlog(world: World, office: Desk) -> None:
    await world.until_approval()
    world.clock.move_on(-3_600)
    symptoms = found(await office.asks("doctor", "--offline"))
    assert symptoms["approvals_wait"]["severity"] in ("note", "warning")
    assert "1 commands" in symptoms["backlog"]["detail"]


async def test_doctor_warns_about_overdue_work(world: World, office: Desk) -> None:
    world.clock.move_on(-7_200)
    await world.accepted()
    symptom = found(await office.asks("doctor", "--offline"))["work_overdue"]
    assert symptom["severity"] == "warning"
    assert "remit worker" in symptom["fix"]

    await record_heartbeat(world.store, world.clock.now_ms() + 7_200_000, running=1)
    symptom = found(await office.asks("doctor", "--offline"))["work_overdue"]
    assert "queued behind other work" in symptom["detail"]


async def test_doctor_reports_a_missing_worker_even_without_overdue_work(world: World, office: Desk) -> None:
    world.clock.move_on(-7_200)
    await world.until_approval()
    await incarnation.record_tick(world.store, now_ms=world.clock.now_ms(), vouched_ms=world.clock.now_ms())
    symptoms = found(await office.asks("doctor", "--offline"))
    assert "work_overdue" not in symptoms
    assert "for 2.0 h" in symptoms["no_worker"]["detail"]


async def test_doctor_distinguishes_running_completed_and_overdue_audits(world: World, office: Desk) -> None:
    office.settings.write_text(office.settings.read_text() + "[audit]\nevery_h = 24\n")
    seen = []
    for began_h, ended_h in ((1, None), (13, None), (47, 47), (49, 49)):
        now_ms = world.clock.now_ms()
        began_ms, ended_ms = (None if h is None else now_ms - h * 3_600_000 for h in (began_h, ended_h))
        await world.store.transact(
            partial(periodic_jobs.record_running, name=periodic_jobs.AUDIT, now_ms=began_ms or 0)
        )
        with sqlite3.connect(world.database) as database:
            database.execute("UPDATE rounds SET ended_ms = ? WHERE name = 'audit'", (ended_ms,))
        database.close()
        seen += [code for code in found(await office.asks("doctor", "--offline")) if code.startswith("audit")]
    assert seen == ["audit_under_way", "audit_late", "audited", "audit_late"]


@pytest.mark.behaviour("threat.47")
@pytest.mark.behaviour("issuer.stolen-key")
async def test_doctor_reports_an_accepted_token_missing_from_the_issuer_log(world: World, office: Desk) -> None:
    """Signed by the very key, taken by the gateway: only the issuer's own notes tell it from the others."""
    issued = (await office.asks("token", "issue", "--agent", "writer", "--uses", "5", "--open", "5")).document
    iss = "https://issuer.example"
    await world.accepted(proposer=replace(PROPOSER, issuer=iss, token_id=issued["token_id"], max_uses=5))
    assert "tokens_all_issued_here" in found(await office.asks("doctor", "--offline"))
    offered = proposal(article="article-0029")
    await world.accepted(offered, replace(PROPOSER, issuer=iss, token_id="tok_of_a_thief", max_uses=1))
    report = await office.asks("doctor", "--offline")
    alarm = found(report)["token_never_issued"]
    assert (report.code, alarm["severity"]) == (1, "problem")
    assert "1 accepted tokens are not in the issuer's log: tok_of_a_thief" in alarm["detail"]
    assert "revoke key" in alarm["fix"]

    await office.asks("revoke", "key", PROPOSER.key_id, "--reason", "leaked")
    alarm = found(await office.asks("doctor", "--offline"))["token_never_issued"]
    assert (alarm["severity"], "tok_of_a_thief" in alarm["detail"]) == ("warning", True)
    assert "revoke key" not in alarm["fix"]


def test_the_processes_and_files_of_remit_up_are_recognized(desk: Desk) -> None:
    tokens = desk.home / "tokens"
    tokens.mkdir(mode=0o700, exist_ok=True)
    for name in ("author", ".author.decision"):
        (tokens / name).touch(mode=0o600)
        (tokens / name).write_text("invalid")
    hold = "import sys; held = open(sys.argv[2]); print(flush=True); sys.stdin.read()"
    words = [sys.executable, "-c", hold, "remit._supervised", str(desk.home / "remit.db")]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        report = desk.remit("doctor", "--offline")
    assert str(process.pid) in found(report)["database_in_use"]["detail"]
    assert "remit up --agent author" in found(report)["token_refused"]["fix"]
    assert ".author.decision" not in str(report.document)

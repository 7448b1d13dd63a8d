"""`remit demo` as a person runs it: the counts, the exit status, the home that it leaves, and nothing left running."""

import json
import os
import re
import select
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, fields, replace
from pathlib import Path
from typing import Any, Final

import pytest

from server.simulation.demo import processes
from server.simulation.demo.context import demo_article
from server.simulation.demo.narration import Narrator
from server.simulation.demo.scoreboard import EXPECTED, DemoCounts, unexpected_counts
from server.simulation.demo.story import DemoOutcome, print_scoreboard
from tests.repo.tree import text
from tests.stage import starter
from tests.system.e2e.world import Home, agent, answer, environment

pytestmark = pytest.mark.xdist_group("demo")
DEMO: Final = (sys.executable, "-m", "server", "demo")
DEMO_MAX_S: Final = 280.0
END_MAX_S: Final = 30.0
NAIVE: Final = DemoCounts(calls=4, kills=0, posts_published=4, emails=3, wordpress_writes=4)
OUTCOME: Final = DemoOutcome(remit=EXPECTED, naive=NAIVE, command_ids=["cmd_1"], seconds=20.0)


@dataclass(frozen=True, slots=True)
class Told:
    """A story that was told to its end."""

    code: int
    document: Any
    errors: str
    home: Home


@pytest.fixture(scope="module")
def told(tmp_path_factory: pytest.TempPathFactory) -> Told:
    home = tmp_path_factory.mktemp("demo") / "home"
    words = [*DEMO, "--json", "--keep", str(home)]
    done = subprocess.run(words, env=environment(), capture_output=True, timeout=DEMO_MAX_S, text=True)
    assert done.stdout, done.stderr
    return Told(done.returncode, json.loads(done.stdout), done.stderr, Home(home))


def running(words: str) -> list[str]:
    """Command lines of processes of this machine in which `words` occur."""
    lines = []
    for pid in filter(str.isdigit, os.listdir("/proc")):  # `glob` can raise ProcessLookupError for one that ends
        try:
            lines.append(os.fsdecode(Path("/proc", pid, "cmdline").read_bytes().replace(b"\0", b" ")))
        except OSError:
            continue  # it ended meanwhile
    return [line for line in lines if words in line]


@pytest.mark.behaviour("demo.counts")
def test_demo_creates_one_post_and_one_email_despite_retries_and_a_kill(told: Told) -> None:
    assert (told.code, told.document["ok"], told.document["differences"]) == (0, True, []), told.errors
    assert told.document["remit"] == {
        "calls": 4,
        "kills": 1,
        "posts_published": 1,
        "emails": 1,
        "wordpress_writes": 2,
    }
    assert len(told.document["command_ids"]) == 1


def test_naive_tool_creates_duplicates_from_the_same_calls(told: Told) -> None:
    naive = told.document["naive"]
    assert naive["calls"] == 4
    assert naive["posts_published"] > 1
    assert naive["emails"] > 1


def test_demo_leaves_no_process_running(told: Told) -> None:
    assert running(str(told.home.path)) == []


async def test_kept_demo_home_is_usable_and_deduplicates_the_article(told: Told) -> None:
    (command_id,) = told.document["command_ids"]
    told.home.issue("--uses", "2", "--open", "2")
    async with agent(told.home) as writer:
        again = answer(await writer.call("propose_publish", **demo_article()))
        assert (again["command_id"], again["deduplicated"]) == (command_id, True)
        assert (again["state"], again["live"]) == ("SUCCESS", True)
        other = await writer.propose(article_id="article-0029", title="Another", slug="another")
        assert (await writer.settled(other["command_id"]))["state"] == "AWAITING_APPROVAL"
        effects = told.home.sandbox.effects()
        assert sorted(post["status"] for post in effects["posts"]) == ["draft", "publish"]
        assert len(effects["messages"]) == 1


@pytest.fixture
def begun(tmp_path: Path) -> Iterator[subprocess.Popen[str]]:
    """A story whose sandbox and worker run already."""
    words = [*DEMO, "--keep", str(tmp_path / "home")]
    process = subprocess.Popen(
        words,
        env=environment(),
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        start_new_session=True,
        preexec_fn=starter.default_sigint,
    )
    try:
        yield process
    finally:
        process.kill()
        process.communicate()


@pytest.mark.parametrize(
    ("number", "moment"), [(signal.SIGINT, "the worker is process"), (signal.SIGTERM, "call 1: propose_publish")]
)
def test_interrupted_demo_stops_all_its_processes(
    begun: subprocess.Popen[str], tmp_path: Path, number: signal.Signals, moment: str
) -> None:
    assert begun.stdout is not None
    heard = []
    for line in begun.stdout:
        heard.append(line)
        if moment in line:
            break
    assert len(running(str(tmp_path))) > 1
    begun.send_signal(number)
    rest, errors = begun.communicate(timeout=END_MAX_S)
    assert (begun.returncode, errors) == (130, "")
    assert "\x1b" not in "".join(heard) + rest
    assert running(str(tmp_path)) == []


def test_killed_demo_leaves_no_process_running(begun: subprocess.Popen[str], tmp_path: Path) -> None:
    assert begun.stdout is not None
    assert any("call 1: propose_publish" in line for line in begun.stdout)
    assert len(running(str(tmp_path))) > 2
    begun.kill()
    begun.wait(END_MAX_S)
    until = time.monotonic() + END_MAX_S
    while running(str(tmp_path)) and time.monotonic() < until:
        select.select([], [], [], 0.1)
    assert running(str(tmp_path)) == []


def test_demo_refuses_a_non_empty_directory(tmp_path: Path) -> None:
    (tmp_path / "mine").write_text("mine")
    words = [*DEMO, "--json", "--keep", str(tmp_path)]
    done = subprocess.run(words, env=environment(), capture_output=True, timeout=DEMO_MAX_S, text=True)
    assert (done.returncode, json.loads(done.stdout)["error"]["code"]) == (1, "home_exists")
    assert [path.name for path in tmp_path.iterdir()] == ["mine"]


def test_demo_exits_with_zero_when_the_counts_match() -> None:
    assert print_scoreboard(OUTCOME, None, Narrator(silent=True), as_json=False) == 0


@pytest.mark.parametrize("name", [field.name for field in fields(DemoCounts)])
def test_demo_fails_and_reports_any_unexpected_count(name: str, capsys: pytest.CaptureFixture[str]) -> None:
    for other in (getattr(EXPECTED, name) - 1, getattr(EXPECTED, name) + 1):
        wrong = replace(OUTCOME, remit=replace(EXPECTED, **{name: other}))
        assert print_scoreboard(wrong, None, Narrator(silent=True), as_json=True) == 1
        document = json.loads(capsys.readouterr().out)
        assert (document["ok"], len(document["differences"])) == (False, 1)
        assert f"{other} instead of {getattr(EXPECTED, name)}" in document["differences"][0]


@pytest.mark.parametrize("on_purpose", [True, False])
async def test_slow_shutdown_is_not_counted_as_a_deliberate_kill(
    on_purpose: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(processes, "END_MAX_S", 0.0)
    async with processes.DemoProcesses(tmp_path) as stage:
        deaf = await stage.start("worker", "sh", "-c", "trap '' TERM; echo; exec sleep 60")
        await deaf.ask("")
        await (deaf.kill() if on_purpose else deaf.end())
    assert (deaf.process.returncode, deaf.was_killed) == (-signal.SIGKILL, on_purpose)


def test_demo_fails_if_one_article_has_two_commands() -> None:
    twice = replace(OUTCOME, command_ids=["cmd_1", "cmd_2"])
    assert print_scoreboard(twice, None, Narrator(silent=True), as_json=False) == 1


def test_demo_check_requires_the_naive_tool_to_get_all_calls_and_duplicate() -> None:
    assert len(unexpected_counts(EXPECTED, replace(NAIVE, posts_published=1, emails=1))) == 2
    assert len(unexpected_counts(EXPECTED, replace(NAIVE, calls=1))) == 1


@pytest.mark.slow
def test_order_and_provisioning_demos_count_each_effect_once(tmp_path: Path) -> None:
    def counts(name: str) -> dict[str, int]:
        words = [*DEMO, name, "--json", "--keep", str(tmp_path / name)]
        done = subprocess.run(words, env=environment(), capture_output=True, timeout=DEMO_MAX_S, text=True)
        assert done.returncode == 0, done.stdout + done.stderr
        return json.loads(done.stdout)["remit"]

    with ThreadPoolExecutor() as pool:
        order, provisioning = pool.map(counts, ("order", "provisioning"))
    assert order.items() >= {"kills": 1, "mugs_in_stock": 3, "payments_captured": 1, "corrections_sent": 1}.items()
    assert provisioning.items() >= {"kills": 1, "erp_records_cancelled": 1, "entitlements_granted": 1}.items()
    assert (tmp_path / "provisioning/intents/activation.toml").is_file()
    assert running(str(tmp_path)) == []


def test_plan_demo_rolls_back_survives_a_kill_and_undoes() -> None:
    done = subprocess.run([*DEMO, "plan", "--json"], env=environment(), capture_output=True, timeout=2 * DEMO_MAX_S)
    document = json.loads(done.stdout)
    assert (done.returncode, document.get("differences")) == (0, []), document
    assert document["remit"].items() >= {"kills": 1, "writes_of_corrected_plan": 6, "files_wrong_after_undo": 0}.items()


def test_database_demo_stops_a_forgotten_where_survives_a_kill_and_undoes() -> None:
    done = subprocess.run([*DEMO, "database"], env=environment(), capture_output=True, timeout=DEMO_MAX_S, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    for shown in ("599", "+credit: 25", "kill -9", "has credit 25", "+credit: 0", "has credit 0"):
        assert shown in done.stdout
    (excerpt,) = re.findall(r"(?ms)^```text\n(.*?)^```", text("README.md"))
    printed = iter(done.stdout.splitlines())
    for line in excerpt.splitlines():
        assert any(line.removesuffix("…") in each for each in printed), line

"""After each kind of narrowing, no command that the manual or a message advises lets an agent reach more.

The commands are collected from the manual and the source, so new advice is covered without being listed. `remit up`
ends after its first token.
"""

import json
import re
import shlex
import sqlite3
import tomllib
from contextlib import closing
from functools import cache
from pathlib import Path

import jwt
import pytest

from adapters.database.settings import Settings
from server.configuration.loader import load_config
from server.intents.places import validated_places
from server.setup.clients.moved_entries import wrapped_connections
from server.setup.installing import user_service
from tests.support.connectors import connector_home
from tests.support.ports import free_port
from tests.support.sampling import sampled
from tests.system.cluster.deployment import configure
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = pytest.mark.slow
ROOT = Path(__file__).parents[3]
ADVICE = re.compile(
    r"(?:`|^(?:\$ )?|\")remit (up|service install|wrap|bot renew|bot secret)\b([^`\"\n]*)", re.MULTILINE
)
VALUES = {"--agent": "writer", "--days": "90", "--until": "90d", "--for": "cursor", "--database": "SHOP"}
"""The values for options in advice. A command with another option that takes a value concerns something else."""
LIFTING = {"--full-access", "--reads", "--read-drafts", "--short-rules", "--allow-rules", "--all-tables"}
LIFTING |= {"--replace-settings", "--no-read-only"}
"""These options say that they lift a limit."""
OTHER_SUBJECTS = {"--isolated", "--kubernetes", "--no-rules", "--no-reads", "--help"}

OPEN = "access open --agent writer --uses 50 --system"
NARROWINGS = {
    "exclusion": ["access exclude crm", "wrap shop --only customer", "wrap notes --env READ_ONLY=1 -- NOTES"],
    "chosen systems": [f"{OPEN} shop", "up --access ID", "wrap shop --only customer.*", "wrap notes --off save"],
    "hand-made token": ["token issue --agent writer --system shop --read-only --for cursor", "wrap shop --only main"],
    "chosen tables": ["token issue --agent writer --system shop --table customer", "up --access ID"],
    "chosen risk": [f"{OPEN} shop --no-reads --risk high", "up --access ID", "wrap notes -- NOTES --read-only"],
    "chosen, then excluded": [f"{OPEN} shop --system crm", "up --access ID", "access exclude crm"],
    "options of up": ["up --no-rules --no-reads", "wrap shop --leave-out city"],
}
ENDINGS = {"open": [], "closed": ["access close ID"]}


@cache
def advised_commands():
    """Return each advised command once, with this test's names."""
    folders = {"docs": "*.md", "server": "*.py", "execution": "*.py", "adapters": "*.py"}
    files = [ROOT / "README.md", *(file for name, kind in folders.items() for file in (ROOT / name).rglob(kind))]
    commands = set()
    for file in files:
        for command, rest in ADVICE.findall(file.read_text()):
            commands.update(_with_own_names(command, rest.partition(" #")[0].partition(" -- ")[0].split()))
    return sorted(commands)


def _with_own_names(command, words):
    options = []
    for word, following in zip(words, [*words[1:], "--"], strict=False):
        if word in LIFTING | OTHER_SUBJECTS:
            return []
        if word in VALUES:
            options += [word, VALUES[word]]
        elif re.fullmatch("--[a-z-]+", word) and word not in ("--yes", "--home", "--json"):
            if not following.startswith("--"):
                return []
            options.append(word)
    names = {"wrap": ["shop"] if options else ["shop", "notes"], "bot": ["sync"]}.get(command.split()[0], [""])
    return [" ".join([command, name, *options]) for name in names]


class Owner:
    """A home with two databases, a server, a bot, and an agent that has everything."""

    def __init__(self, folder):
        self.folder = folder
        self.desk = connector_home(folder / "home")
        self.notes = Upstream(folder / "notes", tool("save"), tool("find", read_only=True)).command
        self.access_id = ""
        configure(
            self.desk.home,
            team={"url": "https://remit.example.org", "port": free_port()},
            operator={"ann": {"key": self.desk.staffed("ann"), "roles": ["use", "approve"]}},
            **{name: {"port": free_port()} for name in ("http", "console", "token_endpoint")},
        )
        (self.desk.home / "operators/ann.pem").unlink()
        for name in ("shop", "crm", "later"):
            self.migrate(name, "CREATE TABLE customer (id integer PRIMARY KEY, city text)")
            self.migrate(name, "CREATE TABLE fee (id integer PRIMARY KEY)")
        self.setup = ["wrap shop --database SHOP", "wrap crm --database CRM", "wrap notes -- NOTES"]
        for line in (
            *self.setup,
            "bot add sync --owner ann --system shop --system notes --table shop:fee --until 9d",
            "up --new-access",
        ):
            self.must_run(line)

    def migrate(self, name, sql):
        with closing(sqlite3.connect(self.folder / f"{name}.db")) as db:
            db.execute(sql)

    def run(self, line):
        line = re.sub(r"SHOP|CRM|LATER", lambda found: str(self.folder / f"{found[0].lower()}.db"), line)
        words, _, server = line.replace(" ID", f" {self.access_id}").partition(" -- ")
        if words.startswith("wrap"):
            command = shlex.split(server.replace("NOTES", shlex.join(self.notes)))
            return self.desk.wrap(*words.split()[1:], "--yes", command=command)
        return self.desk.remit(*words.split())

    def must_run(self, line):
        done = self.run(line)
        assert done.code == 0, (line, done.stdout, done.stderr)
        if line.startswith(("access open", "token issue")):
            self.access_id = done.document["decision_id"]
        return done

    def claims(self):
        raw = (self.desk.home / "tokens/writer").read_text().strip()
        return jwt.decode(raw, options={"verify_signature": False})

    def reach(self):
        """Return what the agent and the bot can do, as a set in which more is wider."""
        config = load_config(self.desk.home)
        return {*self._token_reach(), *self._column_reach(config), *self._server_reach(config), *self._bot_reach()}

    def _token_reach(self):
        for detail in self.claims()["authorization_details"]:
            constraints = detail.get("constraints", {})
            resources = re.findall(r'"((?:shop|crm|notes|later)/[^"]*)"', json.dumps(detail))
            for resource in resources:
                yield f"{resource} {detail['type']} {constraints.get('tables')} {constraints.get('approval')}"
        decision = self.must_run(f"access show {self.claims()['dec']}").document
        yield f"risk {decision['risk_class']}"
        if int(decision["uses"].partition("/")[2]) > 50:
            yield "many proposals"

    def _column_reach(self, config):
        shop = validated_places(config, "shop", Settings)["default"].settings
        for table, column in (("customer", "city"), ("customer", "salary"), ("fee", "id"), ("payroll", "id")):
            if not shop.hides("main", table, column):
                yield f"column {table}.{column}"

    def _server_reach(self, config):
        server = dict(wrapped_connections(config))["notes"]
        if "READ_ONLY" not in server.env and "--read-only" not in server.command:
            yield "notes is writable"
        for name, table in tomllib.loads((config.home / "intents/notes.toml").read_text())["tools"].items():
            yield f"tool {name} {table['mode']}"

    def _bot_reach(self):
        (bot,) = self.must_run("bot ls").document["bots"]
        yield from (f"bot {table}" for table in bot["tables"] or ["everything"])


@pytest.fixture
def owner(tmp_path, monkeypatch):
    async def issue_one_token(session, verbose):
        await session.renewal.check()
        return False

    monkeypatch.setattr("server.cli.run.up.UpSession.run", issue_one_token)
    monkeypatch.setattr(user_service, "_is_macos", lambda: False)
    monkeypatch.setattr(user_service, "_run_service_manager", lambda *command: "")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    return Owner(tmp_path)


@pytest.mark.parametrize("ending", sampled(["open"], full=list(ENDINGS)))
@pytest.mark.parametrize("kind", NARROWINGS)
def test_no_advised_command_lifts_a_limit(owner, kind, ending):
    unlimited = owner.reach()
    for line in (*NARROWINGS[kind], "up"):
        owner.must_run(line)
    assert unlimited - owner.reach()
    assert {each for each in unlimited if each.startswith("bot")} == {"bot shop:fee"}
    owner.migrate("shop", "ALTER TABLE customer ADD COLUMN salary integer")
    owner.migrate("shop", "CREATE TABLE payroll (id integer PRIMARY KEY)")
    limited = owner.reach()
    owner.access_id = owner.claims()["dec"]
    for line in ENDINGS[ending]:
        owner.must_run(line)

    repeated = [line for line in NARROWINGS[kind] if line.startswith("wrap")]  # "Run this command again"
    commands = [*advised_commands(), *repeated, *owner.setup]
    succeeded = set()
    for line in commands:
        if owner.run(line).code == 0:
            succeeded.add(" ".join(line.split()))
        if not line.startswith(("up", "bot")):
            owner.must_run("up")
        assert owner.reach() <= limited, line
    assert {"up", "service install", "wrap shop", "wrap notes", "bot renew sync --until 90d"} <= succeeded
    assert ("up --new-access" in succeeded) == (kind != "hand-made token")
    assert owner.reach() == limited


@pytest.mark.parametrize("kind", ["nothing", "exclusion", "chosen systems"])
def test_a_later_system_is_added_unless_the_access_names_its_systems(owner, kind):
    for line in (*NARROWINGS.get(kind, ())[:2], "wrap later --database LATER", "up"):
        owner.must_run(line)
    for _ in range(2):
        assert any(each.startswith("later/") for each in owner.reach()) == (kind != "chosen systems")
        owner.must_run("up --new-access")


@pytest.mark.parametrize("kind", ["exclusion", "chosen systems", "hand-made token", "chosen risk"])
def test_full_access_lifts_the_agents_limits_for_good(owner, kind):
    unlimited = owner.reach()
    for line in (line for line in NARROWINGS[kind] if not line.startswith("wrap")):
        owner.must_run(line)
    for line in ("up --full-access", "up --new-access"):
        owner.must_run(line)
        assert owner.reach() == unlimited

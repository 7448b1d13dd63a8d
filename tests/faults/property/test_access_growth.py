"""Random sequences of real commands: a right appears only at a step that asked for it, and that step says so.

`remit up` ends after its first token, and the service manager is replaced by running the command in the service file.
"""

import json
import os
import random
import re
import shlex
import sqlite3
import tomllib
from contextlib import closing
from fnmatch import fnmatchcase

import jwt
import pytest

from adapters.database.settings import Settings
from capabilities.reads import READ_TYPE
from server.configuration.loader import load_config
from server.intents.places import validated_places
from server.setup.installing import user_service
from tests.support.connectors import connector_home
from tests.support.ports import free_port
from tests.support.sampling import sampled
from tests.system.cluster.deployment import configure
from tests.testbeds.tools_mcp import Upstream, tool

pytestmark = pytest.mark.slow
SYSTEMS = ("shop", "notes")
COLUMNS = (("customer", "name"), ("customer", "city"), ("fee", "amount"))
RULES = {"human:1": [], "short_rule_or_human": ["short"], "rule_or_human": ["short", "all"]}
ADD_BOT = "bot add sync --owner ann --system shop --until 9d"

# For each subject: the commands that ask for nothing, and the rights that each other command asks for.
SUBJECTS = {
    "rules": (
        ["up", "up --no-rules", "service install", "service install --no-rules", "people rules none", "reboot"],
        {
            "up --short-rules": "*rules short",
            "service install --short-rules": "*rules short",
            "service install --allow-rules": "*rules *",
            "people rules all": "team rules *",
        },
    ),
    "reads": (
        [
            *("up", "up --no-reads", "up --ttl 1m", "up --new-access"),
            *("service install", "service install --no-reads", "narrow", "reboot"),
        ],
        {
            "up --reads": "writer reads",
            "service install --reads": "writer reads",
            "up --ttl 10m": "writer long tokens",
            "up --full-access": "writer system *",
        },
    ),
    "systems": (
        ["wrap shop", "wrap shop --leave-out city", "wrap notes", "wrap notes --off save", "wrap notes --ask find"],
        {
            "wrap shop --only customer": "column name",
            "wrap shop --include city": "column city",
            "wrap shop --all-tables": "column amount",
            "wrap notes --read find": "tool find *",
            "wrap notes --ask save": "tool save offered",
        },
    ),
    "people": (
        ["people set ann --read-only", "people set ann --system shop", "bot renew sync --until 8d", "bot remove sync"],
        {
            "people set ann --table shop:fee": "ann table fee",
            "people set ann --no-read-only": "ann table *",
            "people set ann --all-systems": "ann system *",
            f"{ADD_BOT} --read-only": "bot system shop",
            f"{ADD_BOT} --table customer": "bot *",
        },
    ),
    "invitations": (
        [f"people invite eva {options}" for options in ("", "--read-only", "--system shop", "--until 9d", "--use")],
        {
            "people invite eva --no-read-only": "eva table *",
            "people invite eva --all-systems": "eva system *",
            "people invite eva --until never": "eva forever",
        },
    ),
    "team": (
        [
            *("sso setup --use staff", "sso setup --use staff=shop", "sso group staff --read-only"),
            *("people two-approvers shop --rows 5", "people two-approvers shop --irreversible"),
        ],
        {
            "sso setup --use staff=*": "staff system *",
            "sso group staff --no-read-only": "staff table *",
            "people two-approvers shop --irreversible --replace": "one approver rows",
        },
    ),
}


def section_rights(name, section, systems):
    tables = [] if section.get("read_only") else section.get("tables") or ["shop:customer", "shop:fee"]
    yield from (f"{name} table {table.removeprefix('shop:')}" for table in tables)
    yield from (f"{name} system {system}" for system in SYSTEMS if not systems or {system, "*"} & set(systems))
    yield from (f"{name} role {role}" for role in section.get("roles", ()))
    if not section.get("until"):
        yield f"{name} forever"


class Administrator:
    """Runs steps on a shared home that also has an agent of its own."""

    def __init__(self, folder):
        self.desk = connector_home(folder / "home")
        self.backups = []
        self.said = ""
        self.bots = []
        self.has_turned_reads_off = False
        with closing(sqlite3.connect(folder / "shop.db")) as db:
            db.execute("CREATE TABLE customer (id integer PRIMARY KEY, name text, city text)")
            db.execute("CREATE TABLE fee (id integer PRIMARY KEY, amount integer)")
        self.run("wrap", "shop", "--database", str(folder / "shop.db"), "--yes")
        self.desk.modes("notes", command=Upstream(folder / "notes", tool("save"), tool("find", read_only=True)).command)
        configure(
            self.desk.home,
            team={"url": "https://remit.example.org", "port": free_port()},
            operator={"ann": {"key": self.desk.staffed("ann"), "roles": ["use", "approve"]}},
            sso={"issuer": "https://login.example.org", "client_id": "remit", "group": {"staff": {"use": ["*"]}}},
            **{name: {"port": free_port()} for name in ("http", "console", "token_endpoint")},
        )
        (self.desk.home / "operators/ann.pem").unlink()
        for step in ("up --new-access", "people invite eva", f"{ADD_BOT} --table customer", "backup"):
            self.take(step)

    def run(self, *words):
        done = self.desk.remit(*words)
        assert done.code == 0, (words, done.stderr)
        self.said += done.stdout + done.stderr
        return done

    def can_take(self, step):
        return not step.startswith("bot") or step.startswith("bot add") != bool(self.bots)

    def take(self, step):
        self.said = ""
        words = step.split()
        if step == "backup":
            self.backups.append(self.run("backup", str(self.desk.home.parent), "--allow-unencrypted").document["file"])
        elif words[0] == "restore":
            if self.run("restore", self.backups[int(words[1])], "--replace").document["people_unconfirmed"]:
                self.run("people", "confirm-restore", "--yes")
            self.run("freeze", "off")
            self.run("up")
        elif step == "narrow":
            opened = self.run("access", "open", "--agent", "writer", "--system", "shop").document
            self.run("up", "--access", opened["decision_id"])
        elif step != "reboot":
            self.run(*words, *["--yes"] * (words[0] == "wrap"))
        if words[0] in ("service", "reboot") and (options := self.service_options()):
            self.run("up", *options)
        if words[0] in ("bot", "restore"):
            self.bots = self.run("bot", "ls").document["bots"]
        if step.endswith("reads"):
            self.has_turned_reads_off = step.endswith("--no-reads")

    def service_options(self):
        file = user_service.service_for(self.desk.home).file
        return shlex.split(re.search(r'"--agent".*', file.read_text())[0]) if file.exists() else []

    def implied_requests(self, step, rights):
        """Return what a step asks for because of the state in which it runs."""
        patterns = []
        if step in ("narrow", "up --new-access", "up --full-access") and not self.has_turned_reads_off:
            patterns.append("writer reads")
        if step == "reboot" and "--allow-rules" in self.service_options() and "writer rules short" in rights:
            patterns.append("writer rules all")
        if step.startswith("people invite") and "eva role use" not in rights:  # a restore ended the invitation
            patterns.append("eva *")
        return patterns

    def rights(self):
        config = load_config(self.desk.home)
        return {*self._token_rights(), *self._system_rights(config), *self._team_rights(config.settings)}

    def _token_rights(self):
        file = self.desk.home / "tokens/writer"
        claims = jwt.decode(file.read_text().strip(), options={"verify_signature": False})
        details = claims["authorization_details"]
        changes = json.dumps([each for each in details if "approval" in each.get("constraints", ())])
        yield from (f"writer system {name}" for name in SYSTEMS if f'"{name}/' in changes)
        yield from (f"writer rules {which}" for which in RULES[details[0]["constraints"]["approval"]])
        if any(each["type"] == READ_TYPE for each in details):
            yield "writer reads"
        if claims["exp"] - claims["iat"] > 60:
            yield "writer long tokens"

    def _system_rights(self, config):
        shop = validated_places(config, "shop", Settings)["default"].settings
        yield from (f"column {column}" for table, column in COLUMNS if not shop.hides("main", table, column))
        for name, table in tomllib.loads((config.home / "intents/notes.toml").read_text())["tools"].items():
            levels = {"off": [], "ask": ["offered"], "read": ["offered", "unapproved"]}[table["mode"]]
            yield from (f"tool {name} {level}" for level in levels)

    def _team_rights(self, settings):
        levels = {"none": [], "short": ["short"], "all": ["short", "all"]}[settings.team.rules]
        yield from (f"team rules {level}" for level in levels)
        ann = settings.operator["ann"]
        yield from section_rights("ann", ann.model_dump(mode="json"), ann.systems)
        staff = settings.sso.group["staff"]
        yield from section_rights("staff", staff.model_dump(mode="json"), staff.use)
        for bot in self.bots:
            yield from section_rights("bot", bot, bot["systems"])
        for file in self.desk.home.glob("invitations/*.json"):
            section = json.loads(file.read_text())["section"]
            yield from section_rights("eva", section, section.get("systems"))
        required = settings.team.two_approvers.get("shop")
        yield from (f"one approver {key}" for key in ("rows", "irreversible") if not getattr(required, key, None))


@pytest.fixture
def administrator(tmp_path, monkeypatch):
    async def issue_one_token(session, verbose):
        await session.renewal.check()
        assert session.renewal.problem is None
        return False

    monkeypatch.setattr("server.cli.run.up.UpSession.run", issue_one_token)
    monkeypatch.setattr(user_service, "_is_macos", lambda: False)
    monkeypatch.setattr(user_service, "_run_service_manager", lambda *command: "")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    return Administrator(tmp_path)


def random_steps(rng, subjects):
    """Run each command that asks for nothing twice, in a random order, with the others and restores in between."""
    steps = ["backup", "restore 0", "restore -1"]
    for neutral, requests in map(SUBJECTS.get, subjects):
        steps += [*neutral, *neutral, *requests]
    rng.shuffle(steps)
    return steps


@pytest.mark.parametrize("seed", range(int(os.environ.get("ACCESS_SEEDS", sampled(1, full=25)))))
@pytest.mark.parametrize("subjects", ["rules+invitations", "reads+team", "systems+people"])
def test_rights_grow_only_at_a_step_that_asks_for_them(administrator, subjects, seed):
    requests = {step: pattern for _, each in SUBJECTS.values() for step, pattern in each.items()}
    rights = administrator.rights()
    assert {"writer reads", "writer system notes", "writer rules short", "column city", "bot system shop"} <= rights
    taken = []
    for step in filter(administrator.can_take, random_steps(random.Random(seed), subjects.split("+"))):
        taken.append(step)
        implied = administrator.implied_requests(step, rights)
        administrator.take(step)
        if '"confirmed": true' in administrator.said:  # the histories differ, so a person vouched for the team's access
            implied += ["ann *", "bot *", "staff *", "team *", "one approver *"]
        before = rights
        rights = administrator.rights()
        gained = {right for right in rights - before if not any(fnmatchcase(right, each) for each in implied)}
        unasked = {right for right in gained if not fnmatchcase(right, requests.get(step, ""))}
        assert not unasked, f"seed {seed}: {sorted(unasked)} after {taken}"
        if gained and not step.startswith("bot add"):
            announcement = re.search("Wider access|Turned on|Changed from writes", administrator.said)
            assert announcement, f"seed {seed}: {sorted(gained)} was not announced after {taken}"

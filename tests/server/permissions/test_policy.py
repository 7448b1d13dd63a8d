"""The table of roles and actions, asked as the console, the command line and the workers ask it."""

from dataclasses import replace

from execution.core.command import parse_params
from execution.core.events import canonical
from execution.policy.permissions import Action, Place, refusal
from server.configuration.loader import load_config
from server.permissions.operators import known_operators
from server.permissions.policy import may
from tests.server.operations.people.conftest import editing, rename, running_team

COLUMNS = (
    *(Action.PROPOSE, Action.READ, Action.APPROVE, Action.REJECT),
    *(Action.RULE, Action.RULE_TO_WRITE, Action.REPEAT, Action.UNDO),
)
ALL = ["use", "approve", "repair"]
# Each row: the person's settings, their part in a change of `shop`, and whether they may do each of COLUMNS.
TABLE = [
    ({"roles": ["use"]}, None, "x-------"),
    ({"roles": ["use"], "intents": ["crm"]}, None, "--------"),
    ({"roles": ["use"]}, "agent", "xx------"),
    ({"roles": ["approve"]}, None, "-xxx---x"),
    ({"roles": ["approve"], "intents": ["shop"]}, None, "-xxx---x"),
    ({"roles": ["approve"], "intents": ["crm"]}, None, "--------"),
    ({"roles": ["repair"]}, None, "-x--xxxx"),
    ({"roles": ["audit"]}, None, "-x------"),
    ({"roles": ["issue"]}, None, "xx------"),
    ({"roles": ALL}, None, "xxxxxxxx"),
    ({"roles": ALL}, "agent", "xx-xx-xx"),
    ({"roles": ALL}, "repeat", "xx-xx-xx"),
    ({"roles": ALL}, "signer", "xx-xx-xx"),
    ({"roles": ALL, "aliases": ["dan"]}, None, "xx-xx-xx"),
]


def with_part(root, part):
    if part == "repeat":
        return replace(root, capability_id="operator:ben")
    changed = {"agent": {"person": "ben"}, "signer": {"access_signers": ["ben"]}, None: {}}[part]
    return replace(root, params=canonical(parse_params(root.params) | changed))


async def test_each_role_may_do_exactly_its_actions(tmp_path):
    async with running_team(tmp_path) as team:
        status = await (await team.agent("helper")).propose("shop_sql", rename("x"))
        root = (await team.at.status.saga(status["command_id"])).root

    def answers(section, part, **team_settings):
        with editing(team.desk) as document:
            document["operator"]["ben"] = {"key": document["operator"]["ben"]["key"], **section}
            document["team"] = team_settings
        settings = load_config(team.desk.home).settings
        targets = [Place("shop", "default") if each is Action.PROPOSE else with_part(root, part) for each in COLUMNS]
        return "".join("x" if may(settings, "ben", *each) else "-" for each in zip(COLUMNS, targets, strict=True))

    url = "https://remit.example.org"
    assert [(section, part, answers(section, part, url=url)) for section, part, _ in TABLE] == TABLE
    for part in ("agent", "repeat", "signer"):
        assert answers({"roles": ALL}, part, url=url, self_approval=["crm"]) == "xx-xx-xx"
        assert answers({"roles": ALL}, part, url=url, self_approval=["shop"]) == "xxxxxxxx"
        assert answers({"roles": ALL}, part) == "xxxxxxxx"
    ended = {
        "operator:ben": replace(known_operators(load_config(team.desk.home).settings)["operator:ben"], has_ended=True)
    }
    assert {refusal(ended, "operator:ben", action, root) for action in Action} == {"access_ended"}

"""An option that is given twice never makes a command stop, grant or undo something other than what was typed."""

import pytest

BOTH = ("--scope", "site:blog", "--scope", "system:mail")


def frozen(desk):
    return {each["scope"] for each in desk.remit("freeze", "ls").document["restrictions"]}


def test_a_freeze_takes_every_scope_and_so_does_lifting_it(desk):
    done = desk.remit("freeze", "on", *BOTH).document
    assert frozen(desk) == {"freeze:site:blog", "freeze:system:mail"}
    assert (done["scope"], done["scopes"]) == ("freeze:system:mail", ["freeze:site:blog", "freeze:system:mail"])
    shown = desk.remit("freeze", "on", *BOTH, as_json=False).stdout
    assert ("site blog" in shown, "system mail" in shown) == (True, True)
    assert desk.remit("freeze", "off", *BOTH).document["still"] == []


def test_a_misspelt_scope_changes_no_freeze(desk):
    misspelt = ("--scope", "site:blog", "--scope", "site:bolg")
    assert (desk.remit("freeze", "on", *misspelt).error, frozen(desk)) == ("unknown_site", set())
    desk.remit("freeze", "on", "--scope", "site:blog")
    assert (desk.remit("freeze", "off", *misspelt).error, frozen(desk)) == ("unknown_site", {"freeze:site:blog"})


@pytest.mark.parametrize(
    ("line", "option"),
    [
        ("undo --agent a --agent b --since 12h", "--agent"),
        ("undo --agent a --since=12h --since 1h", "--since"),
        ("token issue --agent a --agent b", "--agent"),
        ("access open --agent a --days 1 --days 90", "--days"),
        ("approve --many --access dec_a --access dec_b", "--access"),
        ("people set olivia --no-approve --approve", "--approve"),
        ("people remove olivia --passkey a --passkey b", "--passkey"),
        ("bot add nightly --system blog --until 1d --until 90d", "--until"),
        ("wrap shop --database mysql://ann:hunter2@127.0.0.1/a --database b.db", "--database"),
    ],
)
def test_two_values_are_refused_before_anything_happens(desk, line, option):
    refused = desk.remit(*line.split())
    assert refused.error == "usage"
    assert refused.document["error"]["message"].startswith(f"{option} takes one value")
    assert "hunter2" not in refused.stdout + refused.stderr
    assert desk.remit("acts").document["acts"] == []


def test_the_same_value_twice_and_repeatable_options_are_accepted(desk):
    line = "access open --agent a --agent a --evidence one --evidence two"
    assert desk.remit(*line.split()).code == 0


def test_the_last_value_wins_where_a_command_only_reads(desk):
    for agent in "ab":
        desk.remit("access", "open", "--agent", agent)
    assert len(desk.remit("acts", "--limit", "5", "--limit", "1").document["acts"]) == 1
    assert desk.remit("review", "ls", "--owner", "ann", "--owner", "olivia").code == 0

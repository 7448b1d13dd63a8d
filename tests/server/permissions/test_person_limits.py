"""A bot stops when its owner has left, and not when their sign-on has only lapsed."""

import json

import pytest

from server.configuration.loader import load_config
from server.configuration.sso.memberships import FILE
from server.configuration.sso_sections import LinkSection
from server.permissions.person_limits import PersonLimits
from tests.support.access.single_sign_on import SINGLE_SIGN_ON
from tests.support.access.waiting_writes import stepped_home as stepped_home

ACCOUNT = LinkSection(issuer="https://id.example", subject="pat")


def memberships(**changes):
    lapsed = {"person": "pat", "email": "", "groups": ["staff"], "checked_at_ms": 0, "is_renewable": False}
    return json.dumps({ACCOUNT.account_id: lapsed | changes})


@pytest.mark.parametrize(
    ("records", "has_ended"),
    [(memberships(), False), (memberships(is_withdrawn=True), True), (memberships(groups=[]), True), ("{", True)],
    ids=["lapsed", "withdrawn", "in no group", "unreadable"],
)
async def test_a_bots_access_follows_its_owners_account(stepped_home, records, has_ended):
    await stepped_home.open("--intent item")
    stepped_home.configure(f'{SINGLE_SIGN_ON}[operator.pat.sso]\nissuer = "{ACCOUNT.issuer}"\nsubject = "pat"\n')
    (stepped_home.desk.home / FILE).write_text(records)
    limits = PersonLimits(load_config(stepped_home.desk.home), stepped_home.at.store)
    assert (await limits.of_agent("agent:pat.bot.nightly", "dec_external")).has_ended(1) is has_ended

"""Removing or limiting an operator takes effect in workers, advance checks and advice."""

from unittest import mock

import pytest

from server.app import open_installation
from server.configuration.loader import ConfigError, load_config
from server.doctor.keys import operator_symptoms
from server.operations.access.access import agents_access
from server.operations.people.operator_config import remove_operator
from server.permissions.operators import ConfiguredOperators, approvers_of, approvers_within
from tests.support.access.tokens import started
from tests.support.desk import Desk, key_of


@pytest.fixture
def desk(tmp_path):
    desk = Desk(tmp_path / "home")
    assert desk.remit("init", "--operator", "olivia").code == 0
    key = key_of("ben").public_key().encode()
    desk.rewrite("[operator.olivia]", f'[operator.ben]\nkey = "{key}"\nroles = ["approve"]\n[operator.olivia]')
    return desk


def test_worker_notices_an_operator_removed_during_its_startup(desk):
    config = load_config(desk.home)
    remove_operator(desk.home, "ben")
    assert list(ConfiguredOperators(config, approvers_of)) == ["operator:olivia"]


def test_worker_notices_a_removed_operator_after_a_failed_reload(desk):
    approvers = ConfiguredOperators(load_config(desk.home), approvers_of)
    remove_operator(desk.home, "ben")
    with mock.patch(
        "server.permissions.reloading.load_config", side_effect=ConfigError("remit.toml", "too many open files", "")
    ):
        assert approvers.get("operator:olivia") is not None
    assert approvers.get("operator:ben") is None


def test_high_risk_access_needs_another_approver_whose_limits_include_it(desk):
    def uncovered():
        return [each.detail for each in operator_symptoms(load_config(desk.home)) if each.code == "too_few_approvers"]

    command = ("access", "open", "--agent", "writer", "--json")
    desk.rewrite("[site.blog]\n", '[site.blog]\nrisk = "high"\n')
    desk.rewrite("[operator.ben]", '[operator.ben]\nsites = ["shop"]')
    for limit in ('sites = ["shop"]', 'intents = ["files.write_file"]'):
        desk.rewrite('sites = ["shop"]', limit)
        assert desk.remit(*command).error == "too_few_approvers"
        assert uncovered() == ["publish on blog"]
    assert "ben" in approvers_within(load_config(desk.home).settings, ["files"], ["default"])
    desk.rewrite('["files.write_file"]', '["publish"]\nsites = ["blog"]')
    assert (desk.remit(*command).code, uncovered()) == (0, [])


async def test_access_whose_signer_was_removed_gets_a_reminder_and_advice_that_works(desk):
    async with open_installation(load_config(desk.home)) as at:
        await started(at)
    desk.rewrite("[operator.olivia]", "[operator.anna]")
    (desk.home / "operators/olivia.pem").rename(desk.home / "operators/anna.pem")
    async with open_installation(load_config(desk.home)) as at:
        assert [access.is_due for access in await agents_access(at)] == [True]
        assert (await started(at)).problem.endswith("--new-access`.")
        assert (await started(at, new=True)).problem is None

"""A command's kind and role, derived from rows as the journal stores them."""

import pytest

from execution.core.root_kinds import Kind, Role
from tests.execution.core.rows import saga
from tests.support.engine.variants import with_params

CALL = {"group_id": "cmd_plan", "position": 1, "rollback": False}
STEP = {"command_id": "cmd_article", "site": "blog", "name": "announce"}


@pytest.mark.parametrize(
    ("command_type", "object_kind", "kind"),
    [
        ("SHOP.SET_PRICE", "shop", Kind.CALL),
        ("ARTICLE_WITHDRAW", "shop", Kind.CALL),
        ("REMIT-PLAN", "plan", Kind.PLAN),
        ("ARTICLE_PUBLISH", "article", Kind.ARTICLE),
        ("ARTICLE_WITHDRAW", "article", Kind.WITHDRAWAL),
        ("ARTICLE-STEPS", "article-steps", Kind.STEP_RUN),
    ],
)
def test_the_kind_follows_from_the_stored_columns(command_type, object_kind, kind):
    assert saga(command_type=command_type, object_kind=object_kind).kind is kind


@pytest.mark.parametrize(
    ("params", "role", "job_id"),
    [
        ({"plan": {"group": CALL, "step_of": STEP}}, Role.STANDALONE, "cmd_root"),
        ({"group": CALL}, Role.SIGNED_CALL, "cmd_plan"),
        ({"group": CALL | {"is_under_rules": True}}, Role.CALL_UNDER_RULES, "cmd_plan"),
        ({"group": CALL | {"is_under_rules": True, "rollback": True}}, Role.ROLLBACK, "cmd_plan"),
        ({"step_of": STEP}, Role.ADDED_STEP, "cmd_root"),
    ],
)
def test_the_role_follows_from_the_stored_links(params, role, job_id):
    root = with_params(saga(), **params).root
    assert root.role is role
    assert root.job_id == job_id
    assert role.is_in_plan == (job_id == "cmd_plan")


def test_a_link_to_a_plan_does_not_hide_an_added_step():
    assert with_params(saga(), group=CALL, step_of=STEP).root.role is Role.ADDED_STEP


def test_only_the_frozen_plan_makes_a_command_an_undo():
    assert with_params(saga(), plan={"undoes": "cmd_original"}).root.is_undo
    assert not with_params(saga(), plan={"arguments": {"undoes": "cmd_original"}}).root.is_undo
    assert not saga().root.is_undo

"""An operator's authorization covers one step and one request, until it expires or the access is revoked again."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from execution.engine.approval.reauthorization import (
    SignedAuthorizations,
    authorization_for,
    authorization_texts,
    overriding_authorization,
)
from execution.policy.signed_acts import REAUTHORIZE
from execution.store.errors import FenceRefusalReason, FenceRefused
from tests.execution.engine.sagas import NOTIFY, PUBLISH, saga
from tests.support.engine.variants import with_params
from tests.support.operators import Known, acting

COMMAND = with_params(saga(), authority=dict.fromkeys(["issuer", "token_id", "client_id", "key_id"], "x"))
(TERMS,) = authorization_texts(COMMAND.root, [PUBLISH], policy_hash="policy", until_ms=30, reason="checked")
ACT = acting("olivia", REAUTHORIZE, 10)("cmd_root", **TERMS)


def worker(revoked_ms=5, policy="policy"):
    async def read_journal(work):
        return SignedAuthorizations(acts=(ACT,), now_ms=20)

    return SimpleNamespace(
        restraints=SimpleNamespace(revoked_ms=lambda scopes: revoked_ms),
        catalog=SimpleNamespace(policy_hash=lambda root: policy),
        operators=Known(),
        clock=SimpleNamespace(now_ms=lambda: 20),
        store=SimpleNamespace(hot=read_journal),
    )


def authorization(act=ACT, step=PUBLISH, now_ms=20, **of_worker):
    given = SignedAuthorizations(acts=(act,), now_ms=now_ms)
    return authorization_for(worker(**of_worker), COMMAND.root, COMMAND.find_part(step), given, {"digest"})


@pytest.mark.parametrize(
    "change",
    [
        {"revoked_ms": 11},
        {"now_ms": 30},
        {"step": NOTIFY},
        {"policy": "changed"},
        {"act": replace(ACT, used_by="another digest")},
        {"act": replace(ACT, by="operator:pat")},
    ],
)
def test_an_authorization_covers_nothing_else(change):
    assert authorization().act_id == authorization(replace(ACT, used_by="digest")).act_id == ACT.act_id
    assert authorization(**change) is None


@pytest.mark.parametrize(
    ("reason", "scope", "is_overridden"),
    [
        (FenceRefusalReason.REVOKED, "revoked:agent:writer", True),
        (FenceRefusalReason.HELD, "freeze:all", False),
        (FenceRefusalReason.APPROVAL_INVALID, "bad_signature", False),
    ],
)
async def test_an_authorization_overrides_neither_a_freeze_nor_an_invalid_approval(reason, scope, is_overridden):
    leased = SimpleNamespace(saga=COMMAND, env=worker())
    found = await overriding_authorization(leased, "cmd_3", "digest", FenceRefused(reason, (scope,)))
    assert bool(found) is is_overridden

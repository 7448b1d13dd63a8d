"""Copies of a saga that differ in one respect, for testing a check without the others that surround it."""

import copy
import json
from dataclasses import replace

from execution.core.calls.check_fields import PreviewData
from execution.core.command import receipt_json
from execution.core.events import canonical
from execution.core.outcomes import Receipt


def with_root(saga, **columns):
    return replace(saga, root=replace(saga.root, **columns))


def with_params(saga, **params):
    return with_root(saga, params=canonical(json.loads(saga.root.params or "{}") | params))


def with_plan(saga, **values):
    return with_params(saga, plan=json.loads(saga.root.params)["plan"] | values)


def check_result(**preview):
    """Return a check's result as a subject or a receipt holds it. The arguments are those of `PreviewData`."""
    return receipt_json(Receipt(resource_id="check", data=PreviewData(**preview).stored()))


def holding(leased, saga):
    """Return a copy of the leased saga with another state."""
    other = copy.copy(leased)
    other.saga = saga
    return other

"""Starts the setup of the database that the operator named."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

from adapters.database.setup.doctor import certificate_warnings
from adapters.database.setup.plan import Plan, Request, Setup, other_database
from adapters.database.setup.url import Target


@contextmanager
def planned(target: Target, request: Request) -> Iterator[Plan]:
    """Connect as the owner and yield the plan. Nothing is changed before `run`. Raises SetupError."""
    if request.saved and request.saved.kind != target.kind:
        raise other_database(request.saved)
    with Setup.of(target.kind)().planned(target.text, request) as plan:
        yield _with_certificate_note(plan)


def _with_certificate_note(plan: Plan) -> Plan:
    primary = plan.settings.model_copy(update={"read_url": ""})  # the same command may yet replace the replica
    notes = [*plan.notes, *(warning.message for warning in certificate_warnings(primary))]
    return replace(plan, notes=notes, revised=lambda request: _with_certificate_note(plan.revised(request)))

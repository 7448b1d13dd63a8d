"""Finds the arguments of a wrapped call that its tool would probably ignore."""

from execution.catalog import Catalog
from execution.core.calls.attachments import unsealed_plan
from execution.core.calls.tools import wrapped_tool_name
from execution.core.command import SagaState


def undeclared_arguments(saga: SagaState, catalog: Catalog) -> tuple[str, ...]:
    """Return the paths of a wrapped call's arguments that the tool's schema does not declare."""
    name = wrapped_tool_name(saga.root.command_type)
    server = catalog.servers.get(saga.root.object_kind)
    if server is None or name not in server.tools:
        return ()
    return tuple(server.tools[name].undeclared(unsealed_plan(saga)["arguments"].get("arguments", {})))

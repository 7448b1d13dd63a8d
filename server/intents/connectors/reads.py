"""Runs the read tools of a connector in a worker."""

import asyncio
from collections.abc import Collection, Mapping
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from typing import Any, Final

from _remit.error_codes import ErrorCode
from execution.catalog import Place
from execution.core.decisions.outage import BUSY
from execution.core.exported_file import ExportResult
from execution.core.outcomes import FailureClass, Unprepared
from execution.intents.connectors.definition import Call, Read, with_setup_name
from execution.intents.connectors.export import Export, as_file
from execution.intents.connectors.given_files import files_of_agent
from execution.intents.excerpts import excerpt
from execution.intents.model import Unavailable
from execution.intents.redaction import secrets_of
from execution.intents.user_code import UserCodeError, call_user_code
from execution.ports import Ports
from execution.ports.reads import ReadFailed, ReadOperation, ReadRequest
from execution.views.waits.conditions import Condition
from server.intents.connectors.arguments import ToolModel
from server.intents.connectors.export_turns import export_turn
from server.runtime.conditions.findings import with_system_name

_TIMEOUT_S: Final = 45.0


def read_operation(system: str, name: str, read: Read, places: Mapping[str, Place]) -> ReadOperation:
    """Return the operation of a read tool."""
    return ReadOperation(
        name=name,
        system=system,
        run=partial(_run_read, system, read, ToolModel(read.arguments), places),
        secrets=lambda place: secrets_of(places[place].settings) if place in places else (),
        timeout_s=_TIMEOUT_S,
        connector_name=read.name,
    )


async def _run_read(
    system: str, read: Read, model: ToolModel, places: Mapping[str, Place], ports: Ports, request: ReadRequest
) -> Mapping[str, Any]:
    """The place and the arguments are checked again, because anyone who can write to the journal can request a read."""
    if request.place not in places:
        raise ReadFailed(ErrorCode.TOOL_TURNED_OFF, "This tool is not available in that place.")
    try:
        args = model.parse(request.arguments)
    except ValueError:
        raise ReadFailed("invalid_argument", "The arguments do not fit the worker's version of this tool.") from None
    settings = places[request.place].settings
    try:
        client = await ports.intents[f"propose_{system}"].client(request.place)
    except UserCodeError:
        raise ReadFailed(ErrorCode.SECRET_UNREADABLE, "An operator must run `remit doctor`.") from None
    except Unavailable as error:
        raise _unavailable(system, error, secrets_of(settings)) from None
    call = Call(
        args=args,
        client=client,
        settings=settings,
        place=request.place,
        step=read.name,
        key="",
        key_of=lambda step: "",
        results={},
        command_id="",
        files=files_of_agent(ports.journal, request.caller) if ports.journal and request.caller else None,
    )
    try:
        async with export_turn() if read.is_export and read.is_export(args) else nullcontext():
            value = await call_user_code(f"the read {read.name} of {system}", partial(read.run, call), threads=True)
            if isinstance(value, Export):
                return ExportResult(await asyncio.to_thread(as_file, value, secrets_of(settings)))
    except Unprepared as error:
        if error.failure is FailureClass.TRANSIENT:
            raise _unavailable(system, error, secrets_of(settings)) from None
        message = with_setup_name(error.message, system)
        return {"is_error": True, "code": error.code, "message": excerpt(message, secrets_of(settings))}
    if isinstance(value, Mapping):
        if isinstance(value.get("unreadable"), str):
            return {**value, "unreadable": with_setup_name(value["unreadable"], system)}
        return value
    return {"text" if isinstance(value, str) else "value": value}


def _unavailable(system: str, error: Unprepared, secrets: Collection[str]) -> ReadFailed:
    if not isinstance(error, Unavailable) or error.code == BUSY:
        advice = f"{system} is not available now. Try again. If that lasts, an operator must run `remit doctor`."
        return ReadFailed(ErrorCode.UNAVAILABLE, advice, retryable=True, retry_after_s=error.retry_after_s)
    general = Condition.from_code(system, error.code, 0)
    condition = replace(general, cause=error.cause, fix=with_system_name(error.fix, system) or general.fix)
    advice = excerpt(f"Tell the user: {condition.headline} {condition.advice}", secrets)
    return ReadFailed(error.code, advice, retryable=not condition.needs_person, retry_after_s=error.retry_after_s)

"""Refuses calls of a wrapped tool by their arguments alone, before a command exists or anyone is asked."""

from collections.abc import Mapping
from typing import Any, Final

from execution.core.calls.refusals import CREDENTIAL_MASK, CUT_TEXT, REFUSALS, has_cut_text
from execution.intents.model import secret_fields
from execution.intents.redaction import masks_in
from execution.proposal import IntakeRefused
from server.intents.declared.expressions import BadValue, condition_holds
from server.intents.wrapped.file import WrappedFile, WrappedTool

CALL_REFUSED: Final = "call_refused"
MASK_IN_ARGUMENTS: Final = "mask_in_arguments"


def check_call(file: WrappedFile, tool: WrappedTool, settings: Any, arguments: Mapping[str, Any]) -> None:
    """Raise IntakeRefused if the call must not be proposed."""
    if mask := _mask_written_back(file, tool, settings, arguments):
        detail = (
            f"The arguments contain {mask}, which Remit puts in place of a secret in the results of {file.name}. "
            "Writing it could replace that secret. Leave the masked value out, or ask the user to make this change. "
            f"If the text is meant literally, reword it, or an operator can set allow_masks = true for {tool.name}."
        )
        raise IntakeRefused(MASK_IN_ARGUMENTS, field="arguments", detail=detail)
    if _has_cut_text(tool, arguments):
        raise IntakeRefused(CUT_TEXT, field="arguments", detail=REFUSALS[CUT_TEXT])
    for condition, message in tool.refusals:
        if _may_hold(condition, arguments):
            raise IntakeRefused(CALL_REFUSED, field="arguments", detail=message)


def _may_hold(condition: str, arguments: Mapping[str, Any]) -> bool:
    try:
        return condition_holds(condition, {"args": arguments})
    except BadValue:
        return True


def _mask_written_back(file: WrappedFile, tool: WrappedTool, settings: Any, arguments: Mapping[str, Any]) -> str:
    """A tool with a `current` read is checked against the stored value instead, which is more precise."""
    if tool.allows_masks or tool.declaration.current is not None:
        return ""
    masks_credentials = file.masks_credentials or any(each.masks_credentials for each in file.tools)
    has_secrets = _has_secrets(file, settings)
    found = (mask for mask in masks_in(arguments) if (masks_credentials if mask == CREDENTIAL_MASK else has_secrets))
    return next(found, "")


def _has_cut_text(tool: WrappedTool, arguments: Mapping[str, Any]) -> bool:
    """Such a text comes from the read of another system. A tool that reads the stored value compares it with that."""
    is_compared = tool.declaration.current is not None or any(pair.is_guarded for pair in tool.pairs)
    return not (tool.allows_masks or is_compared) and has_cut_text(arguments)


def _has_secrets(file: WrappedFile, settings: Any) -> bool:
    is_signed_in = any(system.sign_in for system in file.base.systems.values())
    return is_signed_in or any(getattr(settings, name) is not None for name in secret_fields(type(settings)))

"""Lets the calls of a wrapped server continue after an update that leaves their meaning unchanged.

A call names the digest of the schemas that a person reviewed. Those schemas stay the reference, so that several small
updates cannot add up to one that would have been refused.
"""

import json
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from adapters.upstream.calls import text_digest
from adapters.upstream.responses import CallResponse, parse_json
from server.intents.declared import history
from server.intents.declared.schema import CallTable, UndoTable
from server.intents.declared.schemas.changes import fits_both_schemas, keeps_arguments, keeps_results

if TYPE_CHECKING:
    from mcp_types import Tool

Schema = Mapping[str, Any]


class ReviewedTools:
    """The schemas behind the digests of one server.

    `input_schema` takes a tool's name and a digest, or None for its latest review. A server's file has no output
    schemas, so each is kept in `folder` when a worker first sees it.
    """

    def __init__(self, input_schema: Callable[[str, str | None], Schema | None], folder: Path | None) -> None:
        self.input_schema = input_schema
        self._folder = folder
        self._outputs: dict[str, Schema | None] = {}

    def keep_output_schema(self, digest: str, schema: Schema | None) -> None:
        if digest in self._outputs:
            return
        self._outputs[digest] = schema
        if file := self._file(digest):
            with suppress(OSError):  # without the copy, a later change of the output needs a review
                history.store_once(file, json.dumps(schema))

    def output_schema(self, digest: str, updated: Tool) -> Schema | None:
        """Return the output schema that the tool had, if any. Raises LookupError if that is not known."""
        from adapters.upstream.mcp_client import schema_digest

        if digest not in self._outputs and (file := self._file(digest)):
            with suppress(OSError, ValueError):
                self._outputs[digest] = json.loads(file.read_bytes())
        if digest not in self._outputs and (input_schema := self.input_schema(updated.name, digest)):
            # Even without a copy, the digest can prove that the output is unchanged, or that it had no schema.
            for candidate in (updated.output_schema, None):
                earlier = updated.model_copy(update={"input_schema": input_schema, "output_schema": candidate})
                if schema_digest(earlier) == digest:
                    self.keep_output_schema(digest, candidate)
        return self._outputs[digest]

    def _file(self, digest: str) -> Path | None:
        if self._folder is None:
            return None
        return self._folder / f"{text_digest(f'output {digest}')}.schema"


@dataclass(frozen=True)
class CallUpdates:
    """Implements `ToolUpdates` for a call that Remit composes. `arguments` is None while its values are not known."""

    reviewed: ReviewedTools
    call: CallTable
    arguments: Mapping[str, Any] | None = None

    def remember(self, tool: Tool, digest: str) -> None:
        self.reviewed.keep_output_schema(digest, tool.output_schema)

    def allows(self, tool: Tool, reviewed_digest: str) -> bool:
        input_schema = self._input_schema(tool, reviewed_digest)
        if input_schema is None or not self._arguments_fit(input_schema, tool.input_schema):
            return False
        if isinstance(self.call, UndoTable):  # no value is taken from its result
            return True
        # A field that has moved would be read as "the object does not exist", and an undo would then delete it.
        try:
            return keeps_results(self.reviewed.output_schema(reviewed_digest, tool), tool.output_schema)
        except LookupError:
            return False

    def as_reviewed(self, response: CallResponse, tool: Tool, reviewed_digest: str) -> CallResponse:
        """A tool that gains an output schema often wraps its value, while the call still expects that of the text."""
        if tool.output_schema is None or not isinstance(response.structured, dict):
            return response
        if self.reviewed.output_schema(reviewed_digest, tool) is not None:
            return response
        body = parse_json(response.text)
        if body is None and response.text not in response.structured.values():
            return response  # the text is only a summary
        return replace(response, body=body)

    def _input_schema(self, tool: Tool, digest: str) -> Schema | None:
        if self.call.schema_digest is None:  # its digest is only the first one that a worker saw
            return self.reviewed.input_schema(tool.name, None)
        return self.reviewed.input_schema(tool.name, digest)

    def _arguments_fit(self, reviewed: Schema, current: Schema) -> bool:
        if self.arguments is not None:
            return fits_both_schemas(reviewed, self.arguments, current)
        names = None if isinstance(self.call.arguments, str) else self.call.arguments.keys()
        return keeps_arguments(reviewed, current, names)

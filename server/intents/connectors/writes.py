"""Turns one write of a connector into a tool and an intent named `propose_SYSTEM.TOOL`."""

import hashlib
import json
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from typing import Any, Final

from execution.catalog import CatalogEntry, Place, Plan, PreviousVersion, RepeatSupport, ServerTool
from execution.core.calls.attachments import opened_receipt
from execution.core.calls.tools import SETS_STATE
from execution.core.command import StepContext
from execution.core.events import canonical
from execution.core.outcomes import Receipt, Unprepared
from execution.intents.calls import Hooks
from execution.intents.compiler import compile_intent
from execution.intents.connectors.calls import (
    CHANGED,
    NOT_SAVED,
    STEP,
    CallArguments,
    ConnectorIntent,
    changes_nothing,
    conditional_step,
)
from execution.intents.connectors.definition import Connector, Write
from execution.intents.connectors.readiness import with_readiness
from execution.intents.connectors.undo import with_connector_undo
from execution.intents.model import Check
from execution.intents.user_code import UserCodeError, catch_user_errors
from execution.ports import Ports
from execution.proposal import IntakeRefused, Proposal
from execution.store.commands import given_files
from execution.text.titles import shorten_title
from server.intents.connectors.arguments import ToolModel, dump_arguments

_CHANGED_MESSAGE: Final = "What it would change is no longer as the approver saw it, so nothing was written."
_MESSAGES: Final = {NOT_SAVED: "Remit could not save the earlier state for an undo, so nothing was written."}


class WriteTool:
    """One write of the connector that `[intent.SYSTEM]` configures."""

    def __init__(
        self, system: str, connector: Connector, write: Write, places: Mapping[str, Place], hooks: Hooks | None = None
    ) -> None:
        self.write = write
        self._hooks = hooks or Hooks()
        self._system = system
        self._places = places
        self._model = ToolModel(write.arguments)
        self._intent = ConnectorIntent(
            system,
            summary=write.summary,
            arguments=CallArguments,
            key=self._object_id,
            steps=[conditional_step(STEP, write, "make the change, unless something has changed since the preview")],
            checks=[Check(CHANGED, write.preview, message=_CHANGED_MESSAGE)],
            settings=connector.settings,
            connect=connector.connect,
            title=lambda args: "",  # the title needs the settings of the place, so `_plan` sets it
            noun="change",
            messages=_MESSAGES,
            version=connector.version,
            erasable=True,
            plain_key=True,
            connector=connector,
            write=write,
        )
        self._binding = self._intent.bind(places, self._hooks)

    def server_tool(self) -> ServerTool:
        """Return the tool as agents get it."""
        return ServerTool(
            name=f"propose_{self._system}_{self.write.name}",
            description=self.write.summary,
            schema_at=self._model.schema_at,
            check=self._model.check,
            read_only=False,
            places=tuple(self._places),
            is_connector=True,
            has_diff=True,
            has_undo=self.write.undo is not None,
            labels=self.write.labels,
            similar_facts=self.write.similar,
            ceilings=self._ceilings if self.write.ceilings else None,
            facts_schema=self.write.facts.model_json_schema() if self.write.facts else {},
            parts=self._parts if self.write.parts else None,
        )

    def catalog_entry(self, limits: Mapping[str, Any]) -> CatalogEntry:
        """Return the intent with its undo. `limits` are those of `compile_intent`."""
        compiled = compile_intent(self._intent, self._places, hooks=self._hooks, **limits)
        name = f"{compiled.name}.{self.write.name}"
        offered = compiled.tool
        assert offered is not None, "every compiled intent has a tool"

        def propose(place: str, args: Any) -> Proposal:
            return replace(self._without_labels(offered.proposal(place, self._normalized(args))), intent=name)

        shows_write = self._shows_write if self.write.is_idempotent else None
        entry = replace(
            compiled,
            name=name,
            definition=replace(compiled.definition, name=f"{self._system}.{self.write.name}".upper(), intent=name),
            plan=lambda *given: self._plan(compiled, *given),
            normal_key=self._stored_normal_key,
            revised_by="",
            tool=replace(offered, proposal=propose, input_schema=self._model.schema_at("")),
            ports=None,
            is_recorded_by_system=self._binding.connector.is_recorded is not None,
            repeats=RepeatSupport(shows_write=shows_write, has_key=False, depends_on_state=False, after_refusal=True),
        )
        return with_connector_undo(with_readiness(entry, self._binding), self._binding)

    def _normalized(self, args: Any) -> Any:
        with self._refusing():
            return args.model_copy(update={"arguments": dump_arguments(self._model.parse(args.arguments))})

    def _identity(self, arguments: Mapping[str, Any]) -> dict[str, Any]:
        return {name: value for name, value in arguments.items() if name not in self.write.labels}

    def _object_id(self, args: CallArguments) -> str:
        digest = hashlib.sha256(canonical([self.write.name, self._identity(args.arguments)]).encode()).hexdigest()
        return f"{self.write.name.strip('_')}-{digest[:24]}"

    def _without_labels(self, proposal: Proposal) -> Proposal:
        """The fingerprint covers `arguments`, so labels stay only in the content, from which `_plan` takes them."""
        arguments = {"arguments": self._identity(proposal.arguments["arguments"])}
        return replace(proposal, arguments=arguments, member_order={})  # a connector builds its own requests

    def _labels(self, proposal: Proposal) -> dict[str, Any]:
        content = json.loads(proposal.content or b"{}")
        if "plan" in content:  # an operator's repeat, whose content is the original's erasable document
            content = content["plan"]["arguments"]
        given = content.get("arguments", {})
        return {name: given[name] for name in self.write.labels if name in given}

    def _plan(self, compiled: CatalogEntry, proposal: Proposal, sha256: str, previous: PreviousVersion) -> Plan:
        arguments = {**proposal.arguments["arguments"], **self._labels(proposal)}
        planned = compiled.plan(replace(proposal, arguments={"arguments": arguments}), sha256, previous)
        with self._refusing():
            args = self._model.parse(arguments)
            title = self._title(args, proposal.site)
            sets_state = self._sets_state(args)
            normal_key = self._normal_key(args, proposal.site)
            files = self._file_digests(args)
        label = f"{self.write.name}-{proposal.object_id[-24:-18]}"
        own = {
            "tool": self.write.name,
            "by_arguments": True,
            "key_label": label,
            "title": title,
            SETS_STATE: sets_state,
        }
        return replace(planned, params={**planned.params, **own}, normal_key=normal_key, given_files=files)

    def _file_digests(self, args: Any) -> tuple[str, ...]:
        with catch_user_errors(f"the files of {self._system}.{self.write.name}"):
            refs = self.write.files(args) if self.write.files else ()
            return tuple(ref.removeprefix(given_files.PREFIX) for ref in refs)

    def _normal_key(self, args: Any, place: str) -> str:
        if self.write.normal_form is None:
            return ""
        with catch_user_errors(f"the normal form of {self._system}.{self.write.name}"):
            form = canonical(
                [self._system, self.write.name, place, self.write.normal_form(args, self._places[place].settings)]
            )
        return hashlib.sha256(form.encode()).hexdigest()[:40]

    def _stored_normal_key(self, place: str, frozen: Mapping[str, Any]) -> str:
        if place not in self._places:
            return ""
        try:
            return self._normal_key(self._model.parse(frozen["arguments"]), place)
        except Unprepared, ValueError, UserCodeError:  # the tool would refuse these arguments today
            return ""

    def _title(self, args: Any, place: str) -> str:
        with catch_user_errors(f"the title of {self._system}.{self.write.name}"):
            return shorten_title(str(self.write.title(args, self._places[place].settings)))

    def _sets_state(self, args: Any) -> bool:
        is_idempotent = self.write.is_idempotent
        with catch_user_errors(f"is_idempotent of {self._system}.{self.write.name}"):
            return bool(is_idempotent(args) if callable(is_idempotent) else is_idempotent)

    def _ceilings(self, arguments: Mapping[str, Any]) -> Mapping[str, int]:
        assert self.write.ceilings is not None
        with self._refusing():
            args = self._model.parse(arguments)
            with catch_user_errors(f"the ceilings of {self._system}.{self.write.name}"):
                return dict(self.write.ceilings(args))

    def _parts(self, place: str, arguments: Mapping[str, Any]) -> tuple[str, list[dict[str, Any]]]:
        assert self.write.parts is not None
        with self._refusing():
            args = self._model.parse(arguments)
            with catch_user_errors(f"dividing a call of {self._system}.{self.write.name}"):
                parts = [dump_arguments(part) for part in self.write.parts(args)]
            return self._title(args, place), parts

    @contextmanager
    def _refusing(self) -> Iterator[None]:
        try:
            yield
        except Unprepared as error:
            raise IntakeRefused("invalid_arguments", field="arguments", detail=error.message or error.code) from None
        except ValueError as error:
            raise IntakeRefused("invalid_arguments", field="arguments", detail=f"{error}.") from None
        except UserCodeError:
            detail = f"{self._system} could not process these arguments. An operator can find the cause in Remit's log."
            raise IntakeRefused("invalid_arguments", detail=detail) from None

    async def _shows_write(self, ports: Ports, context: StepContext) -> bool | None:
        """A call that sets a state still shows if making it again would change nothing."""
        if not context.params[SETS_STATE]:
            return None
        if self.write.still_shows is not None:
            return await self._binding.still_shows(ports, context)
        found = await self._binding.check(self._intent.checks[0], ports, context)
        return changes_nothing(opened_receipt(found).data) if isinstance(found, Receipt) else None

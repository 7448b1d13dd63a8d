"""Finds the unfinished commands whose definition this release has, but which it would not run as they were proposed.

The journal is not migrated yet, so only columns that every schema has are read.
"""

from collections.abc import Iterator, Mapping
from typing import Any, Final

from execution.admission.groups import StoredCall, has_unreproducible_call
from execution.catalog import Catalog, CatalogEntry
from execution.core.calls.attachments import SEALED
from execution.core.calls.member_order import describe_order
from execution.core.command import parse_params, parse_receipt
from execution.core.plans.groups import GROUP_INTENT
from execution.core.root_kinds import UNDOES
from execution.store.commands.groups import load_documents
from execution.store.commands.registry import frozen_params, stored_receipts
from execution.store.connection import Connection
from server.configuration.settings import Settings

_SCHEMA_OF_0_7: Final = "0018"
_SCHEMA_OF_0_8: Final = "0019"
_UNDO: Final = "Finish these undos, or withdraw them and ask again afterwards. Their checks and values have changed"
_DELETION: Final = "Have these deletions withdrawn and proposed again afterwards, so that they get the newer checks"
_BATCHES: Final = "If these changes in batches delete rows, have them withdrawn and proposed again afterwards"
_ORDER: Final = (
    "If the order of an object's members matters in these calls, have them withdrawn and proposed again afterwards"
)
_DRAFT: Final = "Finish these articles, whose drafts are older than a change of `key_strategy`"


class OlderCommands:
    """Judges commands in one read of the journal."""

    def __init__(self, conn: Connection, catalog: Catalog, settings: Settings, schema: str) -> None:
        self._conn = conn
        self._catalog = catalog
        self._settings = settings
        self._schema = schema

    def would_write_other_values(self, intent: CatalogEntry, root_id: str) -> bool:
        """Whether this release would refuse a plan, because it derives other values from one of its calls."""
        if intent.name != GROUP_INTENT:
            return False
        return has_unreproducible_call(self._conn, self._catalog.intents, self._plan(root_id)["calls"])

    def precautions(self, intent: CatalogEntry, root_id: str) -> set[str]:
        """Return what the operator should do about a command before the upgrade, each as the start of a sentence."""
        if self._schema >= _SCHEMA_OF_0_8:
            return set()
        plan = self._plan(root_id)
        if intent.name == GROUP_INTENT:
            return {each for call, entry in self._calls(plan) for each in self._for_call(entry, call.params)}
        if "arguments" in plan:
            return set(self._for_call(intent, plan))
        return {_DRAFT} if self._has_other_key_strategy(root_id, plan) else set()

    def _for_call(self, intent: CatalogEntry, plan: Mapping[str, Any]) -> Iterator[str]:
        if "arguments" not in plan:  # an edit of an article
            return
        if plan.get(UNDOES):
            yield _UNDO
            return
        server = self._catalog.servers.get(intent.object_kind)
        is_connector = server is not None and bool(server.targets)
        arguments = plan["arguments"]
        if server is not None:
            arguments = arguments.get("arguments", {})
        if not is_connector and any("," in describe_order(value) for value in arguments.values()):
            yield _ORDER
        if is_connector and plan.get("tool") == "delete":
            yield _DELETION
        if is_connector and arguments.get("in_batches") and self._schema < _SCHEMA_OF_0_7:
            yield _BATCHES

    def _has_other_key_strategy(self, root_id: str, plan: Mapping[str, Any]) -> bool:
        site = self._settings.site.get(plan.get("site", ""))
        if site is None:
            return False
        results = (parse_receipt(each).data for each in stored_receipts(self._conn, root_id))
        return any(data.get("key_strategy", site.key_strategy) != site.key_strategy for data in results)

    def _plan(self, root_id: str) -> Mapping[str, Any]:
        """Return the frozen plan with its sealed values, unless those were erased."""
        plan: dict[str, Any] = parse_params(frozen_params(self._conn, root_id))["plan"]
        if SEALED not in plan:
            return plan
        document = load_documents(self._conn, [plan[SEALED]]).get(plan[SEALED], {})
        return {**plan, **document.get("plan", {})}

    def _calls(self, plan: Mapping[str, Any]) -> Iterator[tuple[StoredCall, CatalogEntry]]:
        for document in load_documents(self._conn, [call["sha256"] for call in plan["calls"]]).values():
            call = StoredCall.of(document)
            if entry := self._catalog.intents.get(call.proposal.intent):
                yield call, entry

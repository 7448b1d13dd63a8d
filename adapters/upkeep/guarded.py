"""The preview, write, lookup and undo that all kinds of change share. `guarded-writes.php` is the other half."""

import hashlib
import inspect
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import KW_ONLY, dataclass
from typing import Any, Final

from adapters.upkeep.client import SiteClient
from remit import Call, ErrorCode, Preview, Rejected, Result, Undo

SiteCall = Call[Any, SiteClient]
Found = Mapping[str, Any]
Describe = Callable[[SiteCall, Found], Preview | Awaitable[Preview]]
CHANGED_SINCE: Final = "changed_since"


@dataclass(frozen=True)
class GuardedWrite:
    """One kind of change, which the plugin has registered under `name`.

    `describe` and `describe_undo` turn what the plugin has found into a preview. Its `state` holds the versions that
    the plugin must find again when it writes. `request` returns the arguments that the plugin gets, and `notice`
    what the status says of the plugin's result.
    """

    name: str
    _: KW_ONLY
    describe: Describe
    describe_undo: Describe
    request: Callable[[SiteCall], Mapping[str, Any]] = lambda call: call.args.model_dump(mode="json")
    notice: Callable[[Found], str] = lambda result: ""

    def functions(self) -> dict[str, Any]:
        """Return the options of its `remit.Write`."""
        undo = Undo(preview=self._preview_undo, apply=self._undo, lookup=self._look_up)
        return {"preview": self._preview, "apply": self._write, "lookup": self._look_up, "undo": undo}

    async def _preview(self, call: SiteCall) -> Preview:
        found = await call.client.ask(f"{self.name}/preview", {"args": self.request(call)})
        return await _awaited(self.describe(call, found))

    async def _preview_undo(self, call: SiteCall) -> Preview:
        assert call.original is not None
        found = await call.client.ask(f"{self.name}/preview-undo", {"original": call.original.result.id})
        return await _awaited(self.describe_undo(call, found))

    async def _write(self, call: SiteCall) -> Result:
        return await self._send(call, "write", {"args": self.request(call)}, ErrorCode.CURRENT_VALUE_CHANGED)

    async def _undo(self, call: SiteCall) -> Result:
        assert call.original is not None
        return await self._send(call, "undo", {"original": call.original.result.id}, CHANGED_SINCE)

    async def _send(self, call: SiteCall, action: str, body: Mapping[str, Any], stale_code: str) -> Result:
        guard = {"receipt": _receipt_id(call), "versions": call.approved}
        try:
            response = await call.client.send(f"{self.name}/{action}", {**body, **guard})
        except Rejected as error:
            if error.code != "stale":
                raise
            raise Rejected(stale_code, error.message) from None
        return self._result(call, response["result"])

    async def _look_up(self, call: SiteCall) -> Result | None:
        response = await call.client.ask(f"{self.name}/receipt", {"receipt": _receipt_id(call)})
        return None if response["result"] is None else self._result(call, response["result"])

    def _result(self, call: SiteCall, result: Found) -> Result:
        data = {name: value for name, value in result.items() if name != "url"}
        return Result(_receipt_id(call), url=result.get("url", ""), data=data, notice=self.notice(result))


async def _awaited(preview: Preview | Awaitable[Preview]) -> Preview:
    return await preview if inspect.isawaitable(preview) else preview


def _receipt_id(call: SiteCall) -> str:
    """After a restore of the journal, a new command can have the key of a lost one."""
    return hashlib.sha256(f"{call.key} {call.command_id}".encode()).hexdigest()[:32]

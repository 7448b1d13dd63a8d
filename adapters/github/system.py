"""The connection to GitHub's API."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Final

from adapters.http.responses import NoReply, Reply
from adapters.http.system import HttpSystem
from adapters.http.writes import PlannedRequest, WriteConnection
from execution.intents.redaction import mask_secrets

API_VERSION: Final = "2022-11-28"


class GitHubSystem(HttpSystem):
    """Sends the token, and removes it from error responses, whose messages reach the journal and the agent."""

    def __init__(self, url: str, token: str, **options: Any) -> None:
        headers = {
            "Authorization": f"Bearer {token}",
            "Accept": "application/vnd.github+json",
            "X-GitHub-Api-Version": API_VERSION,
        }
        super().__init__(url, headers=headers, **options)
        self._token = token

    async def get(self, path: str, params: Mapping[str, str] | None = None) -> Reply | NoReply:
        return self._without_token(await super().get(path, params))

    async def try_request(self, method: str, path: str, body: bytes, content_type: str) -> Reply | NoReply:
        return self._without_token(await super().try_request(method, path, body, content_type))

    async def exchange(
        self,
        planned: PlannedRequest,
        connection: WriteConnection,
        written: Callable[[], None],
        deadline_s: float,
        write_s: float,
    ) -> Reply | NoReply:
        return self._without_token(await super().exchange(planned, connection, written, deadline_s, write_s))

    def _without_token(self, reply: Reply | NoReply) -> Reply | NoReply:
        if isinstance(reply, NoReply) or reply.status < 400:
            return reply
        return replace(reply, body=mask_secrets(reply.body.decode(errors="replace"), [self._token]).encode())

"""An MCP server behind the SDK's authorization server. Reusing a refresh token revokes every token."""

import secrets
import time

from mcp.server import MCPServer
from mcp.server.auth.provider import AccessToken, AuthorizationCode, RefreshToken, construct_redirect_uri
from mcp.server.auth.settings import AuthSettings, ClientRegistrationOptions
from mcp.shared.auth import OAuthToken
from mcp_types import ToolAnnotations
from starlette.responses import Response


class HostedServer:
    def __init__(self):
        self.clients, self.codes, self.access, self.refresh = {}, {}, {}, {}
        self.notes, self.issued, self.overrides = [], [], {}
        self.requests = []
        self.refreshes, self.consents, self.on_refresh = 0, True, lambda: None

    def app(self, url):
        """`overrides` maps a path to the status that replaces its response."""
        self.url = f"{url}/mcp"
        registration = ClientRegistrationOptions(enabled=True)
        auth = AuthSettings(
            issuer_url=url,
            resource_server_url=self.url,
            client_registration_options=registration,
            validate_token_resource=True,
        )
        server = MCPServer("notes", log_level="CRITICAL", auth_server_provider=self, auth=auth)

        @server.tool()
        def add_note(text: str) -> str:
            self.notes.append(text)
            return f"Added with {self.issued[-2:]}"

        @server.tool(annotations=ToolAnnotations(read_only_hint=True))
        def list_notes() -> str:
            return f"{self.notes} read with {self.issued[-2:]}"

        inner = server.streamable_http_app()

        async def app(scope, receive, send):
            if scope["type"] == "http":
                self.requests.append((scope["path"], dict(scope["headers"])))
            status = self.overrides.get(scope.get("path"))
            await (Response(status_code=status) if status else inner)(scope, receive, send)

        return app

    def revoke_all(self):
        self.access.clear()
        self.refresh.clear()

    async def get_client(self, client_id):
        return self.clients.get(client_id)

    async def register_client(self, client_info):
        self.clients[client_info.client_id] = client_info

    async def authorize(self, client, params):
        code, asked = secrets.token_hex(), params.model_dump(exclude={"state", "scopes"})
        self.codes[code] = AuthorizationCode(
            code=code, scopes=[], expires_at=time.time() + 600, client_id=client.client_id, **asked
        )
        result = {"code": code} if self.consents else {"error": "access_denied"}
        return construct_redirect_uri(str(params.redirect_uri), state=params.state, **result)

    async def load_authorization_code(self, client, authorization_code):
        return self.codes.pop(authorization_code, None)

    async def exchange_authorization_code(self, client, authorization_code):
        return self._issue(client, authorization_code.resource)

    async def load_refresh_token(self, client, refresh_token):
        self.refreshes += 1
        self.on_refresh()
        return self.refresh.pop(refresh_token, None) or self.revoke_all()

    async def exchange_refresh_token(self, client, refresh_token, scopes):
        return self._issue(client, refresh_token.resource)

    async def load_access_token(self, token):
        return self.access.get(token)

    def _issue(self, client, resource):
        access, refresh = secrets.token_hex(), secrets.token_hex()
        grant = {"client_id": client.client_id, "scopes": [], "resource": resource}
        self.issued += [access, refresh]
        self.access[access] = AccessToken(token=access, **grant)
        self.refresh[refresh] = RefreshToken(token=refresh, **grant)
        return OAuthToken(access_token=access, refresh_token=refresh, expires_in=3600)

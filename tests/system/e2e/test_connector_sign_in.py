"""The MCP SDK's OAuth client signs in through the documented nginx configuration and a real browser."""

import asyncio
import shutil
import ssl
import tomllib
from contextlib import ExitStack

import httpx2
import pytest
import tomlkit
from mcp.client.auth import OAuthClientProvider
from mcp.client.client import Client
from mcp.client.streamable_http import streamable_http_client
from mcp.shared.auth import AuthorizationCodeResult, OAuthClientMetadata

from tests.adapters.raw_server import self_signed
from tests.stage.starter import launching
from tests.support.availability import require_service, require_services
from tests.support.browser import browser, missing_browser
from tests.support.ports import free_port
from tests.support.services import SYSTEM_PATH
from tests.support.transport.reverse_proxies import running_nginx, shown
from tests.system.e2e.http_world import listening
from tests.system.e2e.world import Agent

NAME = "Claude <b>Desktop</b>"


class Storage:
    tokens = client = None

    async def get_tokens(self):
        return self.tokens

    async def set_tokens(self, tokens):
        self.tokens = tokens

    async def get_client_info(self):
        return self.client

    async def set_client_info(self, client):
        self.client = client


class ConsentNeeded(Exception):
    pass


@pytest.fixture
def deployed(home, tmp_path):
    """Yield the public URL and a TLS context that trusts it."""
    nginx = shutil.which("nginx", path=SYSTEM_PATH)
    require_service("nginx", nginx)
    require_services(missing=missing_browser())
    _, certificate = self_signed(tmp_path)
    port, file = free_port(), home.path / "remit.toml"
    origin = f"https://localhost:{port}"
    settings = tomllib.loads(file.read_text()) | {"console": {"port": 0}, "token_endpoint": {"port": 0}}
    for name, keys in tomllib.loads(shown("toml", "[connectors]").replace("https://remit.example.org", origin)).items():
        settings.setdefault(name, {}).update(keys)
    file.write_text(tomlkit.dumps(settings))
    server = shown("nginx", "server").removesuffix("}\n") + shown("nginx", "location") + "}\n"
    with ExitStack() as stack:
        for default, command in {8765: "serve --http --no-worker --port 0", 8766: "issuer", 8767: "console"}.items():
            process = stack.enter_context(listening([*launching(), *command.split(), "--home", str(home.path)]))
            server = server.replace(f":{default};", f":{process.port};")
        stack.enter_context(running_nginx(nginx, tmp_path, server, port))
        yield origin, ssl.create_default_context(cafile=certificate)


def consent(url, home, folder):
    """Log in, choose and sign. Return the URL that the browser ends on."""
    with browser(folder / "profile", "--ignore-certificate-errors") as window:
        window.open(url)
        window.write("#key", str(home.operator_key))
        window.click("button.main")
        assert window.text("#client") == NAME
        assert window.text("#origin").startswith("http://127.0.0.1:")
        window.run("document.getElementsByName('publish/blog')[0].checked = true")
        for button in ("continue", "connect"):
            window.text(f"#{button}")
            for width in (1280, 390):
                window.picture(folder / f"{button}-{width}.png", width, 1200)
                assert window.run("return document.documentElement.scrollWidth <= innerWidth")
            window.click(f"#{button}")
        window.text("#callback")
        return window.url


async def callback_page(reader, writer):
    if await reader.read(65_536):
        writer.write(b"HTTP/1.0 200 OK\r\nContent-Type: text/html\r\nContent-Length: 17\r\n\r\n<p id=callback>OK")
    writer.close()


@pytest.mark.services
async def test_sdk_client_signs_in_proposes_refreshes_and_loses_access_on_revocation(home, deployed, tmp_path):
    (origin, tls), storage, callbacks = deployed, Storage(), []

    async def open_browser(url):
        if callbacks:
            raise ConsentNeeded
        callbacks.append(await asyncio.to_thread(consent, url, home, tmp_path))

    async def result():
        return AuthorizationCodeResult(**httpx2.URL(callbacks[0]).params)

    async with await asyncio.start_server(callback_page, "127.0.0.1", 0) as server:
        redirect_uri = f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}/callback"
        metadata = OAuthClientMetadata(client_name=NAME, redirect_uris=[redirect_uri])
        auth = OAuthClientProvider(f"{origin}/mcp", metadata, storage, open_browser, result)
        async with httpx2.AsyncClient(auth=auth, verify=tls, timeout=120, trust_env=False) as http:
            await http.post(f"{origin}/mcp", json={})  # signs in outside the MCP handshake's time limit
            async with Client(streamable_http_client(f"{origin}/mcp", http_client=http)) as client:
                command_id, first = (await Agent(client).propose(wait_seconds=0))["command_id"], storage.tokens
                auth.context.token_expiry_time = 1
                status = await client.call_tool("query_command_status", {"command_id": command_id})
            assert status.structured_content["command_id"] == command_id
            assert storage.tokens.access_token != first.access_token
            assert storage.tokens.refresh_token != first.refresh_token

            (decision,) = home.remit("access", "ls").document["decisions"]
            home.remit("revoke", "decision", decision["decision_id"], "--reason", "test")
            for expiry in (None, 1):  # first with the access token, then with the refresh token
                auth.context.token_expiry_time = expiry
                with pytest.raises(ConsentNeeded):
                    await http.post(f"{origin}/mcp", json={})

"""The process of `remit connect`. A client starts one for every session, so it imports no engine and no store."""

import asyncio
from pathlib import Path

from _remit import platform
from _remit.collector import end_start_up
from adapters.http.network import Proxy
from server.endpoints.connect.stdio_proxy import RenewingTokens, open_remote_gateway
from server.endpoints.mcp_stdio import ProtocolStreams, serve


async def run_connect(
    url: str,
    token_file: Path,
    wire: ProtocolStreams,
    version: str,
    ca: Path | None,
    proxy: Proxy | None = None,
    *,
    brief: bool = False,
    sign_in: RenewingTokens | None = None,
) -> None:
    """Proxy one agent's stdio to a remote gateway, until EOF or a signal."""
    end_start_up()
    stop = asyncio.Event()
    platform.on_termination(stop.set)
    async with open_remote_gateway(url, token_file, version, ca, proxy, sign_in=sign_in) as gateway:
        await serve(gateway.as_server(brief=brief), wire, stop, tools_change=True)

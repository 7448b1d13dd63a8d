"""What a declared intent needs from its host. The simulation replaces HTTP by supplying its own `RequestSender`."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from adapters.http.network import NetworkSettings
from adapters.upstream.calls import RequestSender

if TYPE_CHECKING:
    from server.intents.declared.schema import Declaration
    from server.intents.declared.schemas.tool_updates import ReviewedTools


@dataclass(frozen=True, kw_only=True)
class IntentRuntime:
    """The environment of a declared intent.

    history: the folder for earlier versions and tool schemas. Without it, nothing outlives the process.
    network: returns the proxy and CA settings. Only workers call it, because it reads a secret.
    exchange: returns a replacement for real HTTP, given a system's name.
    directory: the working directory of MCP servers.
    home: where operators' sign-ins are stored.
    reviewed: a wrapped server's reviewed schemas. Without them, any change of a tool's schemas stops its calls.
    reads: a wrapped server's read tools by name, whose results a write's `current` value is compared with.
    """

    history: Path | None = None
    network: Callable[[], NetworkSettings] = NetworkSettings
    exchange: Callable[[str], RequestSender] | None = None
    directory: Path | None = None
    home: Path | None = None
    reviewed: ReviewedTools | None = None
    reads: Mapping[str, Declaration] = field(default_factory=dict, compare=False)

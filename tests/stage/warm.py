"""What the fork server imports once, so that no child has to."""

import gc

import adapters.sandbox.__main__
import server.app
import server.cli.main
import server.console.app
import server.doctor
import server.intents.ports
import server.transport.mcp_http
import server.transport.mcp_stdio
import server.transport.metrics
import tests.crash.child
import tests.ports
import tests.stage.sandbox
import tests.stage.scene

server.cli.main.app  # noqa: B018 - imports every command
tests.ports.use_for_new_homes()
gc.freeze()  # a collection in a child would copy every page it shares with this process

__all__ = ["adapters", "server", "tests"]

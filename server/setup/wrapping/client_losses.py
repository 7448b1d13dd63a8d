"""Says what a server had in its client, and no longer has behind Remit. Its roots are in `client_roots`."""

from collections.abc import Iterator
from typing import Final

from server.setup.wrapping.client_entry import ClientServer
from server.setup.wrapping.mcp_source import TIMEOUT_S
from server.setup.wrapping.source import ToolSource

_SHARED_PROCESS: Final = "All chats now share one process, which gets its entry's variables but not your shell's."
_SHARED_SESSION: Final = "All chats now share one session of the server."


def loss_notes(name: str, server: ClientServer, source: ToolSource) -> Iterator[str]:
    """Compare the client's entry with what Remit will save."""
    about_process = _SHARED_SESSION if server.connection.url else _SHARED_PROCESS
    own_folder = server.connection.directory
    is_same_folder = own_folder is not None and source.directory == own_folder.resolve()
    if source.directory and not is_same_folder:
        # With NAME, the servers of one move share this note.
        folder = source.directory.with_name("NAME") if source.directory.name == name else source.directory
        about_process += (
            f" Its working folder is now {folder}, so relative paths in calls and results may no longer lead into the "
            "project. To change that, set `directory` in its file."
        )
    yield about_process
    timeout_s = source.system["timeout_s"]
    if server.timeout_s and server.timeout_s > timeout_s:
        yield f"Its timeout falls from {server.timeout_s:g} to {timeout_s:g} seconds, which is Remit's maximum."
    if server.timeout_s and server.timeout_s > TIMEOUT_S:
        yield "The client's own timeout for Remit's entry now limits its reads. Raise that if they are slow."

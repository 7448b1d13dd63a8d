"""What the verbs in the names of tools say. Setup and the guard must judge them alike."""

from typing import Final

UPDATING_VERBS: Final = frozenset(
    {
        "change",
        "edit",
        "modify",
        "overwrite",
        "patch",
        "put",
        "rename",
        "replace",
        "rewrite",
        "save",
        "set",
        "update",
        "upsert",
        "write",
    }
)
ADDING_VERBS: Final = frozenset({"add", "append", "create", "increment", "insert", "prepend", "push", "upload"})
USING_VERBS: Final = frozenset(
    {
        "analyze",
        "call",
        "check",
        "clone",
        "compare",
        "copy",
        "count",
        "download",
        "duplicate",
        "execute",
        "export",
        "filter",
        "find",
        "fork",
        "generate",
        "import",
        "install",
        "invoke",
        "list",
        "ping",
        "post",
        "preview",
        "query",
        "render",
        "reply",
        "request",
        "run",
        "search",
        "send",
        "star",
        "test",
        "trigger",
        "validate",
    }
)
"""These use an object, and change something else or nothing."""

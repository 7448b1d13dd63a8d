"""How the arguments of an earlier version are offered to an agent that wants to change it."""

import json
from collections.abc import Awaitable, Callable
from typing import Any, Final

from execution.core.command import Command

ReadText = Callable[[str], Awaitable[str | None]]
_ONE_TIME: Final = frozenset({"notify", "publish_at", "replace_scheduled", "take_over", "base_version", "skip_steps"})
"""Arguments that an edit of a published article must not repeat."""


class Editing:
    """The default: every command stores all of its arguments, and they can be sent again as they are."""

    def is_removal(self, root: Command) -> bool:
        """Whether the command takes the object down, so that an edit should start from an earlier one."""
        return False

    def obstacle(self, base: Command) -> str:
        """Return why this command's arguments cannot be reused, or an empty string."""
        return ""

    async def complete(
        self, arguments: dict[str, Any], base: Command, *, landed: bool, read_text: ReadText
    ) -> tuple[dict[str, Any], str]:
        """Return the arguments to send, and a sentence about any that are missing. `landed`: `base` took effect."""
        return arguments, ""


class ArticleEditing(Editing):
    """An article's text is stored apart from its arguments, and a command may name only a few fields."""

    def is_removal(self, root: Command) -> bool:
        return bool(json.loads(root.params)["plan"].get("by_agent"))

    def obstacle(self, base: Command) -> str:
        plan = json.loads(base.params)["plan"]
        if plan.get("edit") or self.is_removal(base):
            return f'That version changed only a part. Query post="{plan["post_id"]}" to edit again.'
        return ""

    async def complete(
        self, arguments: dict[str, Any], base: Command, *, landed: bool, read_text: ReadText
    ) -> tuple[dict[str, Any], str]:
        omitted = {"content_sha256", *(_ONE_TIME if landed else ())}
        kept = {name: value for name, value in arguments.items() if name not in omitted} | {
            "article_id": base.object_id
        }
        content = await read_text(arguments.get("content_sha256", ""))
        if content is None:
            return kept, "The text was archived or erased, so ask the user for `content`."
        return kept | {"content": content}, ""

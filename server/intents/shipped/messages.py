"""What the intents that send a message share."""

from typing import Any

from execution.catalog import UndoOutlook
from execution.intents.model import Check, Context, Result
from execution.intents.previews.compare import own_result
from server.intents.declared.previews.outlook import outlook_field


def replaces_nothing(note: str) -> Check:
    """Return a check that describes the call as final. Without one, its page warns of overwriting something unseen."""

    async def describe(ctx: Context[Any, Any]) -> Result:
        """say that the message cannot be undone"""
        return own_result(ctx, outlook_field(UndoOutlook(kind="final", note=note)))

    return Check("undo", describe)

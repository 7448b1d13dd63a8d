"""What only a person can do about a refused article is told to people, and not only to the agent."""

import pytest

from server.console.app import console_app
from tests.server.console.visitor import Visitor, text
from tests.system.editorial.steps import new_article


@pytest.mark.parametrize(
    ("arguments", "remedy"),
    [
        ({"seo": {"title": "Plum jam"}}, "upload wordpress/remit.zip"),
        ({"categories": ["Unheard of"]}, "create the category in WordPress"),
        ({"featured_image": "media:987654"}, "the console's Pictures page"),
    ],
)
async def test_the_agent_the_terminal_and_the_console_name_the_remedy(room, arguments, remedy):
    status = await room.propose(**new_article(**arguments))
    assert remedy in " ".join(status["problems"])

    why = " ".join((await room.desk.asks("why", status["command_id"], as_json=False)).stdout.split())
    assert remedy in why
    assert "No action needed" not in why
    assert "Or remove" not in why
    visitor = Visitor(console_app(room.at))
    await visitor.logs_in()
    assert remedy in text(await visitor.get(f"/commands/{status['command_id']}"))

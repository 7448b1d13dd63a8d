"""The tools of a new home, as agents get them. Agents act on these words, so they change only on purpose.

`python -m tests.support.transport.tool_list` rewrites the checked-in copy.
"""

import asyncio
import json
import tempfile
from pathlib import Path

from server.app import open_installation
from server.configuration.loader import load_config
from server.endpoints.mcp_server import listed_tool
from tests.system.e2e.world import Home

TOOL_LIST = Path(__file__).with_suffix(".json")


async def tools_of_new_home(folder):
    home = await asyncio.to_thread(Home.made, folder / "home")
    async with open_installation(load_config(home.path)) as at:
        texts = at.tools().texts
    return [listed_tool(text).model_dump(mode="json", by_alias=True, exclude_none=True) for text in texts]


def as_text(tools):
    return json.dumps(tools, indent=2, ensure_ascii=False) + "\n"


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        TOOL_LIST.write_text(as_text(asyncio.run(tools_of_new_home(Path(temporary)))))

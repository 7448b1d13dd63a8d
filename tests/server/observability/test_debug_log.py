"""Libraries do not write erasable values to the log, even at debug level."""

import subprocess
import sys

PROGRAM = """
import asyncio, logging, aiosqlite
from server.observability.logs import start_logging

async def search():
    async with aiosqlite.connect(":memory:") as db:
        await db.execute("select ?", ["12 Elm Street"])

start_logging("debug")
asyncio.run(search())
logging.getLogger("mcp.client.streamable_http").debug("Sending client message: 12 Elm Street")
logging.getLogger("remit.worker").debug("still logged")
"""


def test_query_parameters_and_tool_calls_are_not_logged():
    log = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, check=True).stderr
    assert ("Elm Street" in log, "still logged" in log) == (False, True)

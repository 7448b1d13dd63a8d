"""A program names its request in `_meta`, through `remit connect`, and overrides what its model sends."""

from mcp import Client, StdioServerParameters, stdio_client

from tests.system.e2e.http_world import reachable, token_of
from tests.system.e2e.world import ARTICLE, REMIT, answer


async def test_an_article_belongs_to_the_request_that_the_program_names(home, tmp_path):
    token_file = tmp_path / "token"
    token_file.touch(mode=0o600)
    token_file.write_text(token_of(home, "--uses", "3", "--open", "3"))
    with reachable(home, "--no-worker") as server:
        words = [*REMIT[1:], "connect", server.mcp, "--token-file", str(token_file)]
        async with Client(stdio_client(StdioServerParameters(command=REMIT[0], args=words))) as client:

            async def propose(**changes):
                arguments = {**ARTICLE, "wait_seconds": 0, "request_id": "invented", **changes}
                result = await client.call_tool("propose_publish", arguments, meta={"remit/request_id": "T-1"})
                return result.structured_content

            first = await propose()
            assert first["request_id"] == "T-1"
            assert (await propose(request_id="another"))["deduplicated"]
            renamed = await propose(article_id="article-other")
            assert (renamed["code"], renamed["command_id"]) == ("idempotency_conflict", first["command_id"])
            revised = await propose(version=2, title="A better title")
            found = answer(await client.call_tool("query_command_status", {"request_id": "T-1"}))
            assert found["command_id"] == revised["command_id"] != first["command_id"]

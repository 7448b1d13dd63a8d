"""What an agent gets from the responses of a wrapped API."""

import base64
import json

import pytest

from tests.system.e2e.agent_home import home_with, session

BODY = {"content": {"application/json": {"schema": {"type": "object"}}}}
ROWS = {"get": {"operationId": "listRows"}, "post": {"operationId": "importRows", "requestBody": BODY}}
PNG = base64.b64decode("iVBORw0KGgoAAAANSUhEUg==")


@pytest.fixture
def desk(api, tmp_path):
    desk, about = home_with(tmp_path), {"title": "Rows", "version": "1"}
    (file := tmp_path / "api.json").write_text(
        json.dumps({"openapi": "3.0.3", "info": about, "paths": {"/rows": ROWS}})
    )
    assert desk.remit("wrap", "shop", "--openapi", str(file), "--url", api.url, "--yes").code == 0
    return desk


async def test_a_response_that_reports_errors_ends_the_command_without_a_review(api, desk):
    async with session(desk) as s:
        for status, body, state in (
            (201, {"imported": 40, "errors": [{"row": 3}]}, "TOOL_ERROR"),
            (200, {"ok": False, "error": "channel_not_found"}, "TOOL_ERROR"),
            (200, "<html>Please log in</html>", "NEEDS_REVIEW"),
        ):
            api.routes["POST /rows"] = status, body
            done = await s.run("propose_shop_import_rows", arguments={"body": {"rows": str(body)}})
            assert done["state"] == state
            if state == "TOOL_ERROR":
                output = done["untrusted"]["results"]["call"]["output"]
                assert (output["body"], "note" in output) == (body, status == 201)
    assert len(api.sent("POST /rows")) == 3


async def test_paging_headers_charsets_and_images_reach_the_agent(api, desk):
    link, csv = '</rows?cursor=2>; rel="next"', "text/csv; charset="
    async with session(desk) as s:

        async def read(*response):
            api.routes["GET /rows"] = response
            return (await s.call("query_shop_list_rows", arguments={}))["untrusted"]

        listed = await read(200, [], ("Link", link), ("X-Total-Count", "9"), ("Set-Cookie", "session=1"))
        assert listed["headers"] == {"link": link, "x-total-count": "9"}
        for sent, charset in (("latin-1", "iso-8859-1"), ("utf-8", "iso-8859-1"), ("utf-16", "UTF-16"), ("utf-8", "x")):
            assert (await read(200, "José".encode(sent), ("Content-Type", csv + charset)))["text"] == "José"
        picture = await read(200, PNG, ("Content-Type", "image/png"))
        assert picture["content"] == [{"type": "image", "mimeType": "image/png", "attachment": 1}]
        api.routes["POST /rows"] = 202, "", ("Location", "/jobs/7")
        done = await s.run("propose_shop_import_rows", arguments={"body": {}})
        assert done["untrusted"]["results"]["call"]["output"]["headers"] == {"location": "/jobs/7"}

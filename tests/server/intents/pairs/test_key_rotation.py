"""A secret in a field named `key` reaches neither the agent, a page nor the journal."""

import base64
import hashlib
import json

from tests.server.intents.declared.conftest import api as api
from tests.server.setup.wrapping.conftest import desk as desk
from tests.server.setup.wrapping.profiled import approved, serving, undo
from tests.support.intents.shipped import page, stored_outside_secrets

OLD, NEW = (base64.b64encode(hashlib.sha256(seed).digest()).decode() for seed in (b"old", b"new"))
SCHEMA = {"type": "object", "properties": {name: {"type": "string"} for name in ("name", "algorithm", "key")}}
CONTENT = {"content": {"application/json": {"schema": SCHEMA}}}
OPERATIONS = {
    "parameters": [{"name": "id", "in": "path", "required": True, "schema": {"type": "string"}}],
    "get": {"operationId": "getSigner", "responses": {"200": CONTENT}},
    "patch": {"operationId": "editSigner", "requestBody": CONTENT},
    "delete": {"operationId": "deleteSigner"},
}


async def test_reading_replacing_and_deleting_a_key_does_not_reveal_it(desk, api, tmp_path):
    signer = {"id": "a", "name": "transfer", "algorithm": "hmac-sha256", "key": OLD}
    api.routes["GET /signers/a"] = lambda _: (200, signer)
    api.routes["PATCH /signers/a"] = lambda request: (200, signer.update(json.loads(request.body)) or signer)
    description = tmp_path / "api.json"
    description.write_text(json.dumps({"openapi": "3.0.3", "paths": {"/signers/{id}": OPERATIONS}}))
    await desk.wrapped("dns", "--openapi", str(description), "--url", api.url)
    async with serving(desk) as agent:
        seen = {"read": await agent.read("dns_get_signer", id="a")}
        assert "hmac-sha256" in str(seen["read"])
        seen["deletion"] = await page(desk, await agent.propose("dns_delete_signer", {"id": "a"}))
        waiting = await agent.propose("dns_edit_signer", {"id": "a", "body": {"key": NEW}})
        seen["page"] = await page(desk, waiting)
        seen["status"] = await approved(agent, waiting)
        assert signer["key"] == NEW
        seen["undo"] = await undo(agent, seen["status"])
    assert signer["key"] == OLD
    assert [name for name, text in seen.items() if OLD in str(text)] == []
    assert stored_outside_secrets(desk, OLD) == []

"""An HTTP API with one object, whose way of storing a write the test chooses."""

import json

from server.intents.wrapped.toml_text import toml_lines

PATH = "/zones/${args.id}"
PAIR = {"read": "get", "action": "update", "noun": "zone", "arguments": {"id": "${args.id}"}}
CURRENT = {"request": f"GET {PATH}", "proposed": "args.body", "partial": True}
_SCHEMA = json.dumps({"type": "object", "properties": {"id": {}, "body": {}}})


def replaced(stored, sent):
    return stored | sent


def merged(stored, sent):
    """Merge maps by their keys, DNS records by name and type, and other lists by value."""
    if isinstance(stored, dict):
        return stored | {name: merged(stored.get(name), value) for name, value in sent.items()}
    if not isinstance(stored, list):
        return sent
    members = {}
    for each in [*stored, *sent]:
        if not isinstance(each, dict):
            members[each] = each
        elif each.pop("changetype", "") == "DELETE":
            del members[each["name"], each["type"]]
        else:
            members[each["name"], each["type"]] = each
    return list(members.values())


class Zone:
    """If `stale_reads` is set, a write gets HTTP 202, and that many reads still return the earlier object."""

    def __init__(self, api, stored, *, update=replaced, delete=lambda stored: None, stale_reads=None):
        self.stored = stored
        self.stale_reads = stale_reads
        self.status = 204
        self._stale = []
        api.routes["GET /zones/1"] = self._read
        api.routes["PATCH /zones/1"] = lambda request: self._write(update(self.stored, json.loads(request.body)))
        api.routes["PUT /zones/1"] = api.routes["PATCH /zones/1"]
        api.routes["DELETE /zones/1"] = lambda _: self._write(delete(self.stored))

    def replaces_on_put(self, api):
        api.routes["PUT /zones/1"] = lambda request: self._write(json.loads(request.body))

    def catch_up(self):
        self._stale = []
        self.stale_reads = 0

    def _read(self, request):
        shown = self._stale.pop() if self._stale else self.stored
        return (404, {}) if shown is None else (200, shown)

    def _write(self, result):
        self._stale = [self.stored] * (self.stale_reads or 0)
        self.stored = result
        return (self.status, "") if self.stale_reads is None else (202, {"task": 7})


async def wrap_zone(desk, api, method="PATCH", **keys):
    """Offer the write as `dns_edit`. `keys` are those of its table."""
    description = desk.home.parent / "api.json"
    description.write_text(json.dumps({"openapi": "3.0.3", "paths": {"/zones": {"post": {}}}}))
    await desk.wrapped("dns", "--openapi", str(description), "--url", api.url)
    read = {"mode": "read", "description": "", "input_schema": _SCHEMA, "request": f"GET {PATH}"}
    write = read | {"mode": "ask", "request": f"{method} {PATH}", **keys}
    if method != "DELETE":
        write["json"] = "${args.body}"
    with (desk.home / "intents/dns.toml").open("a") as file:
        for name, table in (("get", read), ("edit", write)):
            file.write("\n".join(["", f"[tools.{name}]", *toml_lines(table)]))


def edit(**body):
    return "dns_edit", {"id": 1, "body": body}


async def page_of(desk, status):
    """Return the text of the terminal's page, and the lines that its diff removes."""
    text = (await desk.asks("approve", status["command_id"], "--show", as_json=False)).stdout
    removed = [line for line in text.splitlines() if line.lstrip().startswith("| -")]
    return " ".join(text.split()), "\n".join(removed)

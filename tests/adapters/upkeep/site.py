"""Looks into a real WordPress, disturbs it, and calls the upkeep connector's functions without the engine."""

import contextlib
import json
import shutil
import subprocess
import uuid
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import pytest

import remit
from adapters.upkeep import connector
from adapters.upkeep.client import UnknownOutcome
from tests.support.services import REST_MAX_S
from tests.support.wordpress.hosting import hosted_with

OBJECT_CACHE = Path(__file__).parent / "object-cache.php"
_KILLS = """
add_filter('query', function ($sql) {{
    static $has_committed = false;
    $is_due = {is_after} ? $has_committed : $sql === 'COMMIT';
    $has_committed = $has_committed || $sql === 'COMMIT';
    if ($is_due && @unlink('{armed}')) posix_kill(getmypid(), 9);
    return $sql;
}});"""


def rows(site, *tables):
    """Return every row of these tables, which are named without their prefix."""
    return {table: sorted(site.sql(f"SELECT * FROM wp_{table}")) for table in tables}


def php(site, code):
    """Run the body of a function in a request to the site, and return what it returns."""
    file = site.directory / f"site/{uuid.uuid4().hex}.php"
    file.write_text(f"<?php require __DIR__ . '/wp-load.php'; echo json_encode((function () {{ {code} }})());")
    try:
        command = ["curl", "--silent", "--noproxy", "*", f"{site.url}/{file.name}"]
        return json.loads(subprocess.run(command, capture_output=True, check=True, timeout=REST_MAX_S).stdout)
    finally:
        file.unlink()


@contextlib.contextmanager
def killed(site, when):
    """Kill PHP once, just "before" or "after" the next commit."""
    armed = site.directory / "site/wp-content/uploads/kill-at-commit"
    armed.touch()
    with hosted_with(site, _KILLS.format(is_after=json.dumps(when == "after"), armed=armed)):
        yield
    assert not armed.exists(), "no request reached its commit"


@contextlib.contextmanager
def object_cache(site):
    """Give the site an empty cache that outlasts requests."""
    drop_in = site.directory / "site/wp-content/object-cache.php"
    shutil.copyfile(OBJECT_CACHE, drop_in)
    try:
        yield
    finally:
        drop_in.unlink()
        shutil.rmtree(drop_in.parent / "uploads/object-cache", ignore_errors=True)


@dataclass(frozen=True)
class Step:
    """A previewed write or undo, with its result once it has been applied."""

    tool: remit.Write
    operation: Any
    call: remit.Call
    preview: remit.Preview
    result: remit.Result | None = None


class Tools:
    """Pass the same dictionary as `planned` to preview several calls as a plan."""

    def __init__(self, settings, client):
        self.settings, self.client = settings, client

    def _call(self, tool, args, **fields):
        key = uuid.uuid4().hex
        unused = {"place": "default", "step": "", "key_of": str, "results": {}}
        own = {"settings": self.settings, "client": self.client, "key": key, "command_id": key}
        return remit.Call(args=tool.arguments.model_validate(args), **unused, **own, **fields)

    async def read(self, name, /, **args):
        tool = next(each for each in connector.reads if each.name == name)
        return await tool.run(self._call(tool, args))

    async def preview(self, name, /, planned=None, **args):
        tool = next(each for each in connector.writes if each.name == name)
        return await self._preview(tool, tool, self._call(tool, args, planned={} if planned is None else planned))

    async def preview_undo(self, done, planned=None):
        original = remit.Done(key=done.call.key, approved=done.call.approved, saved=None, result=done.result)
        planned = {} if planned is None else planned
        call = replace(done.call, key=f"undo-{done.call.key}", approved=None, original=original, planned=planned)
        return await self._preview(done.tool, done.tool.undo, call)

    async def _preview(self, tool, operation, call):
        preview = await operation.preview(call)
        return Step(tool, operation, replace(call, approved=json.loads(json.dumps(preview.state))), preview)

    async def apply(self, step):
        return replace(step, result=await step.operation.apply(step.call))

    async def lookup(self, step):
        return await step.operation.lookup(step.call)

    async def run(self, name, /, **args):
        return await self.apply(await self.preview(name, **args))

    async def undo(self, done):
        return await self.apply(await self.preview_undo(done))


async def survive_kill(site, tools, step, when):
    """Do what the engine does after a lost response, and then send the write once more."""
    with killed(site, when), pytest.raises(UnknownOutcome):
        await tools.apply(step)
    found = await tools.lookup(step)
    assert (found is not None) == (when == "after")
    done = await tools.apply(step)
    assert done.result == (await tools.apply(step)).result == await tools.lookup(step)
    return done

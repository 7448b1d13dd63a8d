"""Chooses "Allow for an hour" in the console, as a person would."""

import html
import re

from tests.support.wrapping.rules import sign


async def hour_dialog(visitor, status):
    """Return the dialog's HTML, or an empty string if the page has none."""
    page = await visitor.get(f"/approvals/{status['command_id']}")
    assert page.status_code == 200
    return page.text.partition('id="allow-hour"')[2].partition("hour.js")[0]


def offered_folders(dialog):
    return [html.unescape(each) for each in re.findall(r'<option value="\d+">([^<]+)', dialog)]


def waiting_calls(dialog):
    """Return the hash of each listed call by its ID."""
    return dict(re.findall(r'name="approve-(\w+)" value="([^"]+)"', dialog))


async def prepare_hour(visitor, status, folder=None, **fields):
    path = f"/approvals/{status['command_id']}"
    if folder is not None:
        dialog = await hour_dialog(visitor, status)
        fields[re.search(r'name="(folder-\w+)"', dialog)[1]] = str(offered_folders(dialog).index(str(folder)))
    return await visitor.submit(await visitor.get(path), f"{path}/hour", **fields)


async def allow_hour(visitor, status, folder=None, **fields):
    prepared = await prepare_hour(visitor, status, folder, **fields)
    assert prepared.status_code == 200, prepared.text
    signed = await sign(visitor, prepared)
    assert signed.status_code == 200, signed.text

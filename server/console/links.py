"""Removes the links that would lead a person with limits to a 404 page.

An article links to its steps, and a call to its plan, whatever systems those change. Each link of a finished page is
judged by the rules of its route, so that no template needs to know who may open what.
"""

import html
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Final
from urllib.parse import unquote, urlsplit

from starlette.responses import Response

from capabilities.resources import AGENT_PREFIX
from execution.store.batches.lockstep import read_each
from execution.store.connection import Connection
from server.console.agents.access import sees_agent
from server.console.rendering import OperatorRequest, RenderedPage
from server.console.visibility import Audience, is_in_audience, sees_subject

# Only templates can have written this, because every value in a page is escaped.
_LINK: Final = re.compile(r'<a\b[^>]*? href="(?P<address>/[^"]*)"[^>]*>(?P<content>.*?)</a>', re.DOTALL)
_ROW: Final = re.compile(r'<a class="(need|what)"')


@dataclass(frozen=True, slots=True)
class PageRoute:
    """The paths of a page, and who may open it."""

    pattern: re.Pattern[str]
    audience: Audience


async def without_dead_links(visit: OperatorRequest, page: Response, routes: Sequence[PageRoute]) -> Response:
    """Keep the text of each link that the person cannot follow, and say why it is no link."""
    if visit.viewer.sees_all or not isinstance(page, RenderedPage):
        return page
    text = bytes(page.body).decode()
    paths = {_path_of(link) for link in _LINK.finditer(text)}
    dead = await visit.at.store.read(partial(_dead_paths, visit, routes, paths))
    if not dead:
        return page
    text = _LINK.sub(lambda link: _as_text(link) if _path_of(link) in dead else link[0], text)
    return RenderedPage(text, page.status_code)


def _path_of(link: re.Match[str]) -> str:
    return unquote(urlsplit(html.unescape(link["address"])).path)


def _as_text(link: re.Match[str]) -> str:
    layout = f' class="{row[1]}"' if (row := _ROW.match(link[0])) else ""
    return f'<span{layout}>{link["content"]} <span class="outside">(outside your access)</span></span>'


def _dead_paths(visit: OperatorRequest, routes: Sequence[PageRoute], paths: set[str], conn: Connection) -> set[str]:
    dead = set()
    subjects: dict[str, Mapping[str, str]] = {}
    for path in paths:
        route = next((each for each in routes if each.pattern.match(path)), None)
        if route is None:
            continue
        if not is_in_audience(visit, route.audience):
            dead.add(path)
        elif (found := route.pattern.match(path)) and found.groupdict():
            subjects[path] = found.groupdict()
    viewer = visit.viewer

    def is_visible(conn: Connection, path: str) -> bool:
        if agent := subjects[path].get("agent"):
            return sees_agent(visit, AGENT_PREFIX + agent, conn)
        return sees_subject(viewer, conn, subjects[path])

    visible = read_each(conn, list(subjects), is_visible)
    return dead | {path for path, is_seen in zip(subjects, visible, strict=True) if not is_seen}

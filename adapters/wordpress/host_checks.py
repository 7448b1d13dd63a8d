"""Finds the host's obstacles before an article meets them. Every write names object ID 0, which cannot exist."""

import asyncio
import json
from typing import Final

from adapters.http.responses import Reply
from adapters.http.system import HttpSystem
from adapters.wordpress.host_responses import host_obstacle
from adapters.wordpress.method_override import DELETE_FORMS
from adapters.wordpress.posts import error_code
from adapters.wordpress.public_site import PublicSite
from adapters.wordpress.rest import API, WordPressReader, is_blocked_route
from execution.core.host_obstacles import (
    CHALLENGE,
    FIREWALL,
    HOST_ADVICE,
    HOST_OUTAGES,
    METHOD_BLOCKED,
    UNSTORABLE,
    USERS_BLOCKED,
)
from execution.core.outcomes import CannotTell
from execution.ports import Severity, Symptom

SLOW_S: Final = 2.0
_CODE_SAMPLE: Final = '<pre><code>&lt;?php echo "Hello"; ?&gt;\nSELECT id FROM a UNION SELECT id FROM b;</code></pre>'
_ONE_POST: Final = {"context": "edit", "status": "any", "per_page": "1", "_fields": "id"}


async def check_reads(system: HttpSystem) -> list[Symptom]:
    """Look for a cached API, a slow host, a blocked users route and tables that cannot hold emoji."""
    reader = WordPressReader(system)
    now_s = asyncio.get_running_loop().time
    durations_s = []
    for _ in range(2):  # a cache shows only the second time
        began_s = now_s()
        posts = await reader.document(f"{API}/posts", _ONE_POST)
        durations_s.append(now_s() - began_s)
        if isinstance(posts, CannotTell):
            if posts.code not in HOST_OUTAGES:
                return []
            return [_symptom(posts.code, Severity.PROBLEM, f"the site is {HOST_OUTAGES[posts.code]}")]
    found = []
    if min(durations_s) >= SLOW_S:
        detail = f"a request takes about {min(durations_s):.0f} seconds, so an article can take a few minutes"
        found.append(Symptom(code="site_slow", severity=Severity.NOTE, detail=detail))
    users = await reader.document(f"{API}/users", {"who": "authors", "per_page": "1", "_fields": "id"})
    if isinstance(users, CannotTell) and is_blocked_route(users):
        found.append(_symptom(USERS_BLOCKED, Severity.WARNING, "publishing works, but agents cannot choose an author"))
    if posts and await _refuses_emoji(reader):
        found.append(_symptom(UNSTORABLE, Severity.WARNING, "an article with an emoji may be refused"))
    return found


async def _refuses_emoji(reader: WordPressReader) -> bool:
    """Excluding a word that no post has finds every post, unless the tables cannot represent the word."""

    async def search_without(word: str) -> object:
        return await reader.document(f"{API}/posts", {**_ONE_POST, "search": f"-{word}"})

    if await search_without("remitcheck\N{SEEDLING}") != []:
        return False
    control = await search_without("remitcheck")  # a search plugin may not know exclusions
    return isinstance(control, list) and bool(control)


async def check_code_sample(system: HttpSystem) -> list[Symptom]:
    """Send one harmless sample. More could make a firewall ban this address."""
    body = json.dumps({"content": _CODE_SAMPLE}).encode()
    reply = await system.try_request("POST", f"{API}/posts/0", body, "application/json")
    if isinstance(reply, Reply) and (obstacle := host_obstacle(reply)) in (FIREWALL, CHALLENGE):
        return [_symptom(obstacle, Severity.WARNING, f"a text with a code sample was refused with HTTP {reply.status}")]
    return []


async def check_delete_override(system: HttpSystem) -> Symptom | None:
    """For a host that blocks DELETE, return a note if another form of it reaches WordPress."""
    for form in DELETE_FORMS[1:]:
        reply = await system.read(form.method, system.route(form.path_for(f"{API}/posts/0")), b"", form.headers)
        if isinstance(reply, Reply) and (reply.status == 200 or error_code(reply.body, 404)):
            detail = "the host blocks DELETE, so Remit uses POST with WordPress's method override"
            return Symptom(code=METHOD_BLOCKED, severity=Severity.NOTE, detail=detail)
    return None


async def check_home_page(public: PublicSite, url: str) -> list[Symptom]:
    """Look for what keeps Remit from seeing a page as it is now."""
    for _ in range(2):
        page = await public.page(url, bypass_cache=False)
        if isinstance(page, CannotTell):
            detail = "Remit cannot check public pages, which are behind a bot challenge"
            return [_symptom(CHALLENGE, Severity.WARNING, detail)] if page.code == CHALLENGE else []
        if page.cached:
            detail = "a cache serves the site's pages, so readers may see an old copy after a change"
            fix = "Check that the cache is purged when a post is saved."
            return [Symptom(code="pages_cached", severity=Severity.NOTE, detail=detail, fix=fix)]
    return []


def _symptom(code: str, severity: Severity, detail: str) -> Symptom:
    return Symptom(code=code, severity=severity, detail=detail, fix=HOST_ADVICE[code])

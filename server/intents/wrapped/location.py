"""Ties a call to the URL at which its server was when the approver's page was made, such as a browser's open page.

The call's arguments do not name that URL, and any agent's call, a person or the page itself can change it.
"""

import re
from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from functools import partial
from typing import Final

from execution.core.calls.check_fields import LOCATION_CHECK, PreviewData, WarningKind
from execution.core.calls.readings import Reading
from execution.core.calls.refusals import CREDENTIAL_MASK
from execution.core.plans.projection import active_projection
from execution.intents.model import Check, Result
from execution.intents.previews.compare import own_result
from execution.intents.redaction import mask_secrets, secrets_of
from execution.secrets.names import may_name_secret
from execution.secrets.randomness import UUID, is_random
from execution.text.titles import shorten_title
from server.intents.declared.expressions import Scope, condition_holds, evaluate
from server.intents.declared.models import ToolArguments, arguments_scope, settings_scope
from server.intents.declared.operations import DeclaredContext
from server.intents.declared.schema import Declaration
from server.intents.wrapped.file import STEP, LocationTable

_CHANGED: Final = (
    "The server is no longer at the URL that the approver saw, so the call was not sent. Another chat may have "
    "navigated, or the browser has restarted. Open the right page, and propose the call again."
)
_UNREADABLE: Final = "Remit could not read which page is open, so this call may run on any page."
_AMBIGUOUS: Final = "The page's own text imitates a URL, so Remit cannot tell which of the listed URLs is open."
_NOT_PREDICTED: Final = "It depends on the earlier calls. Remit asks again at this call's turn."
_URL_CHARS_MAX: Final = 2_000
_TITLE_URL_CHARS_MAX: Final = 60
_TITLE_ACTION_CHARS_MAX: Final = 35
_ONLY_ORIGIN: Final = re.compile(r"https?://[^/?#]+")
_LOGIN: Final = re.compile(r"(?<=://)[^/?#]*@")
_PARAMETER: Final = re.compile(r"(?<=[?&#;])([^=?&#;]*+)=([^?&#;]++)")

Title = Callable[[ToolArguments], str]


def location_check(declaration: Declaration, table: LocationTable, title: Title) -> Check:
    """Return the check. The engine runs it again before the write, and requires the result that was signed."""

    async def find_location(ctx: DeclaredContext) -> Result | bool:
        """check that the server is still at the same URL"""
        scope = {**arguments_scope(ctx.args), **settings_scope(declaration, ctx.settings), "place": ctx.place}
        result: Result | bool = True
        if table.value and condition_holds(table.when, scope):
            preview = await _preview(declaration, table, title(ctx.args), ctx, scope)
            result = own_result(ctx, preview.stored())
        _project_move(declaration, table, ctx, scope)  # last, because the call acts where it starts
        return result

    return Check(LOCATION_CHECK, find_location, message=_CHANGED, until=STEP)


async def _preview(
    declaration: Declaration, table: LocationTable, title: str, ctx: DeclaredContext, scope: Scope
) -> PreviewData:
    describe = partial(_describe, title=title, secrets=secrets_of(ctx.settings))
    projection = active_projection()
    if projection is None:
        return describe(await _read_urls(declaration, table, ctx, scope))

    server = declaration.name, ctx.place
    if projection.is_unknown(server, LOCATION_CHECK):
        return PreviewData(is_unseen=True, others={"url": _NOT_PREDICTED})
    expected = projection.expected(server, LOCATION_CHECK)
    urls = [expected.value] if expected else await _read_urls(declaration, table, ctx, scope)
    if not projection.has_call_on(declaration.name):
        return describe(urls)
    # A click or a redirect can lead elsewhere. The plan's approval then covers the call only at the URL that it showed.
    return replace(describe(urls), follows_earlier_calls=True, is_unseen=True)


async def _read_urls(declaration: Declaration, table: LocationTable, ctx: DeclaredContext, scope: Scope) -> list[str]:
    """Return every URL that the response may mean."""
    response = await ctx.client[declaration.system_of(table, declaration.steps[0])].read(table, scope)
    found = evaluate(table.value, response.add_to_template_scope(scope))
    candidates = found if isinstance(found, list) else [found]
    return [each for each in candidates if each and isinstance(each, str)]


def _project_move(declaration: Declaration, table: LocationTable, ctx: DeclaredContext, scope: Scope) -> None:
    """Tell the later calls of a plan where this one leaves the server."""
    projection = active_projection()
    if projection is None or not table.moves_to:
        return
    destination = evaluate(table.moves_to, scope)
    if destination:
        expected = Reading.of(destination) if isinstance(destination, str) else None
        projection.expect((declaration.name, ctx.place), LOCATION_CHECK, expected)


def _describe(urls: Sequence[str], title: str, secrets: Collection[str]) -> PreviewData:
    """The digest covers the whole URL, including what is masked or cut on the page."""
    urls = [f"{url}/" if _ONLY_ORIGIN.fullmatch(url) else url for url in urls]  # as a browser spells it
    digest = Reading.of(urls).digest
    preview = PreviewData(state_digest=digest, kept_digests=digest, is_named=True)
    shown = [_cut(_masked_url(url, secrets), _URL_CHARS_MAX) for url in urls]
    if not shown:
        return preview.with_warning(_UNREADABLE, WarningKind.CAUTION)
    if len(shown) > 1:
        return replace(preview, others={"url": shown}).with_warning(_AMBIGUOUS, WarningKind.CAUTION)
    action = shorten_title(title, _TITLE_ACTION_CHARS_MAX)
    return replace(preview, title=f"{action} at {_cut(shown[0], _TITLE_URL_CHARS_MAX)}", others={"url": shown[0]})


def _masked_url(url: str, secrets: Collection[str]) -> str:
    """A sign-in passes its codes and tokens in the URL, so more is masked here than in a tool's result."""
    # The login goes first and whole. The general masks would hide the host, up to any later "@" in the URL.
    without_login = _LOGIN.sub("", url)
    return _PARAMETER.sub(_masked_parameter, mask_secrets(without_login, secrets))


def _masked_parameter(parameter: re.Match[str]) -> str:
    name, value = parameter.groups()
    if may_name_secret(name) or (is_random(value) and not UUID.fullmatch(value)):
        return f"{name}={CREDENTIAL_MASK}"
    return parameter[0]


def _cut(url: str, chars_max: int) -> str:
    """Keep the start, which has the host."""
    return url if len(url) <= chars_max else f"{url[:chars_max]}…"

"""The isolated view of an agent's HTML, and the stored pictures of a request.

The view is a document of its own, in a frame that names its author. Its markup is rewritten, and its content security
policy and sandbox allow no script, form, navigation or foreign style. It keeps the console's origin, so that it can
load the stored pictures with the session, and so that `article.js` can give the frame its full height.
"""

import asyncio
import base64
import hashlib
from collections.abc import Mapping, Sequence
from html import escape
from typing import Final

from starlette.responses import HTMLResponse, Response

from _remit.error_codes import ErrorCode
from execution.engine.gates import approval_subject
from execution.store.commands import artifacts
from execution.text.invisible_chars import escape_invisible
from server.console.approvals.article import FramedArticle, framed_article, requested_origins
from server.console.approvals.corrections import pictures_of_all_requests
from server.console.rendering import OperatorRequest
from server.exits import CommandFailed
from server.operations.approvals import approvals
from server.operations.approvals.diff import collapse_whitespace

STYLE: Final = """
:root{color-scheme:light dark;--ink:#222;--paper:#fff;--soft:#59635f;--line:#d5dad7;--tint:#f3f5f4;--link:#1f5788;
--code:#6b3f04;--code-bg:#fdf3dc}
@media(prefers-color-scheme:dark){:root{--ink:#ddd;--paper:#191919;--soft:#a0aaa6;--line:#3a4240;--tint:#242827;
--link:#9fc8ec;--code:#f0c27a;--code-bg:#342811}}
*{box-sizing:border-box}
body{display:flow-root;margin:0 auto;max-width:46rem;padding:.5rem clamp(.9rem,4vw,2rem) 1rem;
font:1.0625rem/1.65 Charter,Georgia,Cambria,serif;overflow-wrap:anywhere;color:var(--ink);background:var(--paper)}
h1,h2,h3,h4,h5,h6{margin:1.4em 0 .5em;font-size:1.0625rem;line-height:1.25}
h1{margin-top:.6em;font-size:clamp(1.45rem,5vw,1.9rem)}
h2{font-size:1.35rem}
h3{font-size:1.15rem}
p:empty{display:none}
small,sub,sup,rt{font-size:.8rem}
sub,sup{line-height:1}
:is(sub,sup) :is(sub,sup){vertical-align:baseline}
code,kbd,samp,tt,pre,.source{font-family:ui-monospace,Menlo,Consolas,"DejaVu Sans Mono",monospace;font-size:.85rem}
code,kbd{padding:.1em .25em;border-radius:.25em;background:var(--tint)}
pre{padding:.75rem;border-radius:.4rem;background:var(--tint);line-height:1.5;white-space:pre-wrap;tab-size:4}
pre:not([dir]),code:not([dir]){direction:ltr;unicode-bidi:isolate}
pre code{padding:0}
ul,ol{padding-inline-start:1.6rem}
dd{margin-inline-start:1.2rem}
blockquote{margin:1rem 0;padding-inline-start:1rem;border-inline-start:3px solid var(--line)}
figure{margin:1rem 0}
figcaption,caption{color:var(--soft);font-size:.9rem}
hr{margin:1.5rem 0;border:0;border-top:1px solid var(--line)}
table{border-collapse:collapse;font-size:.95rem;line-height:1.4;overflow-wrap:break-word}
td,th{padding:.35em .6em;border:1px solid var(--line);text-align:start;vertical-align:top}
th{background:var(--tint)}
a[title]{color:var(--link);text-decoration:underline;text-underline-offset:.15em}
[data-align=center]{text-align:center}
[data-align=right]{text-align:right}
.wide{margin:1rem 0;overflow-x:auto}
.wide[data-scrolls]>table{width:max-content}
.wide[data-scrolls] :is(td,th){max-width:min(20rem,75vw)}
.note,.target,.wide[data-scrolls]::before{color:var(--soft);font:.8rem/1.45 system-ui,sans-serif}
.wide[data-scrolls]::before{content:"Scroll sideways for the rest of this table.";position:sticky;left:0;
right:0;display:block;margin-bottom:.3rem}
.target{margin-inline:.3em;font-size:.72rem}
.target::before{content:"\\2197\\a0"}
.note{display:block;margin:1rem 0 .3rem;white-space:normal}
.missing{margin:1rem 0;padding:.75rem;border:1px dashed var(--soft);border-radius:.4rem}
.source{padding:.1em .3em;border-radius:.25em;color:var(--code);background:var(--code-bg);font-size:.75rem;
white-space:pre-wrap}
.gap{display:block;margin:1em 0}
.picture{display:block;margin:1rem 0;text-align:center}
.picture img{display:block;max-width:100%;min-width:1rem;min-height:1rem;margin:0 auto;border:1px solid var(--line)}
.picture .note{margin:.3rem 0 0}
header img{max-height:min(15rem,48vw)}
@media(max-width:30rem){body{font-size:1rem;line-height:1.6}table{font-size:.875rem}pre,pre code{font-size:.78rem}}
"""
_STYLE_HASH: Final = base64.b64encode(hashlib.sha256(STYLE.encode()).digest()).decode()
POLICY: Final = (
    f"default-src 'none'; style-src 'sha256-{_STYLE_HASH}'; img-src 'self' data:; form-action 'none'; "
    "base-uri 'none'; frame-ancestors 'self'; sandbox allow-same-origin"
)

_TOO_COMPLEX: Final = "This content is too complex to preview. Its HTML source:"
_BY_HASH: Final = {"Cache-Control": "private, max-age=600, no-transform"}
"""The inbox draws its rows again every minute, which must not load their pictures again."""


async def preview_page(visit: OperatorRequest) -> Response:
    """The article of one request for approval, or with `?call=N` that of a plan's call. `?copy=` is a step's."""
    shown = await _load_request(visit)
    if sha256 := visit.request.query_params.get("copy"):
        from server.console.approvals.step_copies import framed_copy

        return await isolated_response(await framed_copy(visit, shown, sha256))
    origins = requested_origins(visit, shown)
    article = await asyncio.to_thread(framed_article, shown, origins, visit.request.query_params.get("call"))
    return await isolated_response(article, origins)


async def _load_request(visit: OperatorRequest) -> approvals.RequestScreen:
    """Return the pending request. A review shows the content too, after its request was decided."""
    command_id = visit.request.path_params["command_id"]
    try:
        return await approvals.load_pending_approval(visit.at, command_id)
    except CommandFailed:
        saga = await visit.at.status.saga(command_id)
        decided = await approvals.load_last_request(visit.at, saga) if saga and saga.reviews else None
        if decided is None:
            raise
        return decided


async def isolated_response(article: FramedArticle, origins: Sequence[str] = ()) -> Response:
    """Serve untrusted HTML for the macro `frame` of article.html. Pictures may also be loaded from `origins`."""
    page = await asyncio.to_thread(build_preview_html, article.html, article.pictures, article.header)
    policy = POLICY.replace("img-src", " ".join(("img-src", *origins)))
    return HTMLResponse(page, 200, {"Content-Security-Policy": policy, "X-Frame-Options": "SAMEORIGIN"})


def build_preview_html(html: str, pictures: Mapping[str, str] | None = None, header: str = "") -> str:
    """Build the preview page. `header` is Remit's own markup. Content that is too complex is shown as source."""
    from execution.articles.publishing.content.content import ContentRefused, inert_preview_html
    from execution.articles.text.reading.view import text_direction

    try:
        content = inert_preview_html(html, pictures)
    except ContentRefused:
        source = escape(escape_invisible(collapse_whitespace(html), keep="\n\r\t"))
        content = f"<p><b>{_TOO_COMPLEX}</b></p><pre>{source}</pre>"
    head = f'<meta charset="utf-8"><title>Preview</title><style>{STYLE}</style>'
    return f'<!doctype html><html dir="{text_direction(html)}">{head}{header}{content}'


async def serve_picture(visit: OperatorRequest) -> Response:
    """Serve the request's featured image, or with `?inline=SHA256` any picture that it shows."""
    from execution.text.images import image_type

    inline = visit.request.query_params.get("inline")
    digest = await _picture_digest(visit, inline)
    found = await visit.at.store.read(lambda conn: artifacts.get(conn, digest)) if digest else None
    kind = image_type(found.content) if found is not None and found.content is not None else None
    if found is None or kind is None:
        raise CommandFailed(ErrorCode.ARTIFACT_MISSING, "This approval request has no such image.")
    return Response(found.content, media_type=kind, headers=_BY_HASH if inline else None)


async def _picture_digest(visit: OperatorRequest, wanted: str | None) -> str | None:
    """Return the hash of the picture, or None if the request does not show it."""
    from server.console.approvals.step_copies import is_picture_of_copy

    if wanted is not None and await _is_listed_in_pending_request(visit, wanted):
        return wanted
    shown = await _load_request(visit)
    if wanted is None:
        featured = shown.featured_picture()
        return featured.sha256 if featured else None
    if any(each["sha256"] == wanted for each in pictures_of_all_requests(shown)):
        return wanted
    pictures = filter(None, (*shown.pictures(), shown.replaced_picture()))
    return wanted if any(each.sha256 == wanted for each in pictures) or is_picture_of_copy(shown, wanted) else None


async def _is_listed_in_pending_request(visit: OperatorRequest, sha256: str) -> bool:
    """Most pictures are listed in the signed text, which is much cheaper to load than the whole page."""
    try:
        async with approvals.explain_refusals():
            _, approval = await visit.at.operations().pending(visit.request.path_params["command_id"])
    except CommandFailed:
        return False
    subject = approval_subject(approval)
    return "content_ref" in subject and any(each["sha256"] == sha256 for each in subject.get("pictures", ()))

"""Shows an approver the copy of an article that an added step sends."""

from collections.abc import Iterator
from functools import partial

from _remit.error_codes import ErrorCode
from execution.admission.new_saga import ARTIFACT
from execution.articles.text.copies.markup import SCROLLING_SECTION
from execution.articles.text.reading.view import picture_html
from execution.core.plans.step_copies import StepCopy
from execution.store.commands import artifacts
from server.console.approvals.article import FramedArticle, picture_url
from server.console.rendering import OperatorRequest
from server.exits import CommandFailed
from server.operations.approvals.approvals import RequestScreen


async def framed_copy(visit: OperatorRequest, shown: RequestScreen, sha256: str) -> FramedArticle:
    """Return the copy with that hash. Raises CommandFailed unless the request lists it."""
    copy = next((each for each in _copies(shown) if ARTIFACT + sha256 in each.html.values()), None)
    stored = await visit.at.store.read(partial(artifacts.get, sha256=sha256)) if copy else None
    if copy is None or stored is None or stored.content is None:
        raise CommandFailed(ErrorCode.ARTIFACT_MISSING, "This approval request has no such copy.")
    urls = {each: picture_url(shown.approval.root_id, each.removeprefix(ARTIFACT)) for each in _pictures(copy)}
    covers = "".join(
        picture_html(each, "", urls[each], label=name.capitalize()) for name, each in copy.pictures.items()
    )
    # The frame prints styles that it does not know, to reveal an author's tricks. This one is Remit's own.
    html = stored.content.decode().replace(SCROLLING_SECTION, "<section>")
    return FramedArticle(html=html, pictures=urls, header=f"<header>{covers}</header>")


def is_picture_of_copy(shown: RequestScreen, sha256: str) -> bool:
    """Whether one of the request's copies has that picture."""
    return any(ARTIFACT + sha256 in _pictures(copy) for copy in _copies(shown))


def _copies(shown: RequestScreen) -> Iterator[StepCopy]:
    added = shown.added_steps()
    for step in added.steps if added else ():
        yield from step.copies


def _pictures(copy: StepCopy) -> list[str]:
    return [*copy.pictures.values(), *copy.inline]

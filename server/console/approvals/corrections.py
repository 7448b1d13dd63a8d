"""What an article's page shows of an editor's changes to its draft."""

import asyncio
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from execution.engine.gates import approval_subject
from server.console.layout.content_diff import content_diffs, correction_diff
from server.console.layout.formatted_diff import FormattedPassage, formatted_excerpts
from server.console.layout.word_diff import DiffPassage, word_diff
from server.console.rendering import OperatorRequest
from server.operations.approvals.fields import field_label
from server.operations.approvals.request import RequestScreen

_SIZE: Final = re.compile(r"(?:-\d+x\d+|-scaled)(?=\.\w+\Z)")


@dataclass(frozen=True, slots=True, kw_only=True)
class ComparedPicture:
    """`sha256` names Remit's copy. Without one, the page gives the `url` if there is one, or else the `remark`."""

    caption: str
    sha256: str | None = None
    url: str = ""
    alt: str = ""
    remark: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Correction:
    """How one field differs from the proposal."""

    label: str
    passages: Sequence[DiffPassage] = ()
    pictures: Sequence[ComparedPicture] = ()
    is_article_text: bool = False
    sources: Sequence[str] = ()

    @property
    def excerpts(self) -> list[FormattedPassage]:
        """The changes alone, because the whole corrected article follows them."""
        return formatted_excerpts(self.passages, self.sources)


async def read_corrections(visit: OperatorRequest, shown: RequestScreen) -> list[Correction]:
    """Compare each field that an editor changed in the draft with the proposal."""
    if "revision" not in shown.subject:
        return []
    from execution.articles.text.corrections import COVER  # seldom needed
    from server.operations.approvals.articles.editor_changes import read_editor_changes, read_footnote_change

    changes = await visit.at.store.read(lambda conn: read_editor_changes(visit.at, conn, shown.saga))
    found = []
    for name, change in changes.items():
        if name == "content":
            found += await asyncio.to_thread(_content_corrections, shown, change.before, change.after)
        elif name == COVER:
            found.append(Correction(label="cover", pictures=_covers(shown, had_one=bool(change.before))))
        else:
            before, after = (_as_text(each) for each in (change.before, change.after))
            found.append(Correction(label=field_label(name), passages=word_diff(before, after)))
    if notes := await visit.at.store.read(lambda conn: read_footnote_change(conn, shown.saga)):
        passages = await asyncio.to_thread(correction_diff, notes.before, notes.after)
        found.append(Correction(label="footnotes", passages=passages, is_article_text=True))
    return [each for each in found if each.passages or each.pictures]


def pictures_of_all_requests(shown: RequestScreen) -> list[dict[str, str]]:
    """Return the pictures that a corrected article's requests have listed, oldest first. She may have removed some."""
    if "revision" not in shown.subject:
        return []
    subjects = (approval_subject(each) for each in shown.saga.approvals)
    return [picture for subject in subjects for picture in subject.get("pictures", ())]


def _as_text(value: str | list[str]) -> str:
    return value if isinstance(value, str) else ", ".join(sorted(value, key=str.casefold))


def _content_corrections(shown: RequestScreen, before: str, after: str) -> list[Correction]:
    from server.operations.approvals.articles.corrected_text import readable_change

    # The content may show a smaller size of the file that a request lists.
    copies = {_SIZE.sub("", each["url"]): each["sha256"] for each in pictures_of_all_requests(shown)}
    pictures = []
    for name, source in readable_change(before, after).pictures.items():
        pictures.append(ComparedPicture(caption=name, sha256=copies.get(_SIZE.sub("", source)), url=source))
    diffs = content_diffs(before, after, is_corrected=True)
    content = Correction(
        label="content", passages=diffs.pop("content"), pictures=pictures, is_article_text=True, sources=(before, after)
    )
    return [content, *(Correction(label=label, passages=passages) for label, passages in diffs.items())]


def _covers(shown: RequestScreen, *, had_one: bool) -> list[ComparedPicture]:
    proposed = approval_subject(shown.approval).get("featured_image")
    before = ComparedPicture(caption="Before", remark="The article's present cover" if had_one else "No cover")
    for each in pictures_of_all_requests(shown):
        if each["use"] == "featured" and each["source"] == proposed:
            before = ComparedPicture(caption="Before", sha256=each["sha256"], url=each["url"], alt=each["alt"] or "")
    chosen = shown.featured_picture()
    if chosen is None:
        return [before, ComparedPicture(caption="After", remark="No cover")]
    url = chosen.url if chosen.url != chosen.source else ""
    after = ComparedPicture(
        caption="After", sha256=chosen.sha256, url=url, alt=chosen.alt or "", remark="Another picture from the library"
    )
    return [before, after]

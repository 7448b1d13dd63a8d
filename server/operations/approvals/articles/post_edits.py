"""One call of a plan that edits a post, split into what an editor reads: old and new values, search result and text."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from capabilities.details import GrantAction
from execution.articles.ports.site_parts import FIGURES_FIELD, PICTURE_FIELD, TEXT_FIELD, UNCHANGED_SUFFIX
from execution.core.kinds import SEARCH_FIELD
from execution.proposal import CallView
from server.operations.approvals.pictures import picture_of_call
from server.operations.approvals.search_view import SearchView, search_view
from server.operations.approvals.stored_wording import new_and_old


@dataclass(frozen=True, slots=True, kw_only=True)
class FieldChange:
    """`old` is None if `new` is not a pair of values, or cannot be split into one without doubt."""

    label: str
    new: str
    old: str | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class PostEdit:
    """`text` is the whole content of a post that the call makes public."""

    url: str
    fields: list[FieldChange]
    search: SearchView | None
    text: str


def post_edit(call: CallView) -> PostEdit | None:
    """Return None for any other call, and for one that has no preview yet."""
    if call.intent != GrantAction.PUBLISH.action or "URL" not in call.arguments:
        return None
    values: dict[str, Any] = dict(call.arguments)
    if picture_of_call(call):  # the page shows the picture itself
        del values[PICTURE_FIELD]
    url = values.pop("URL")
    text = values.pop(TEXT_FIELD, "")
    search: Mapping[str, Any] | None = values.pop(SEARCH_FIELD, None)
    return PostEdit(
        url=str(url),
        fields=[_field_change(label, str(value)) for label, value in values.items()],
        search=search_view({"search": search}, "") if search else None,
        text=str(text),
    )


def _field_change(label: str, value: str) -> FieldChange:
    if label == FIGURES_FIELD or label.endswith(UNCHANGED_SUFFIX):  # a single value, whatever it looks like
        return FieldChange(label=label, new=value)
    new, old = new_and_old(value)
    return FieldChange(label=label, new=new, old=old)

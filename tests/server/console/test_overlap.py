"""A call overtakes an earlier one only if they can touch the same file."""

import pytest

from execution.core.calls.check_fields import PreviewData
from remit import Change, ChangeAction, ChangeList
from server.console.approvals.overlap import _reach


def reach(name, kind="file", **keys):
    listed = ChangeList((Change(kind=kind, name=name, action=ChangeAction.CHANGE, **keys),))
    return _reach([PreviewData(changes_json=listed.to_json()).stored()])


@pytest.mark.parametrize(
    ("other", "overlaps"),
    [
        (reach("/work/notes/b.md"), False),
        (reach("notes/A.md"), True),
        (reach("/work/notes/", "folder"), True),
        (reach("/work/b.md", destination="/work/notes/a.md"), True),
    ],
)
def test_files_overlap_by_their_paths(other, overlaps):
    own = reach("/work/notes/a.md")
    assert (own.overlaps(other), other.overlaps(own)) == (overlaps, overlaps)


def test_a_call_that_names_no_file_may_reach_any():
    assert [reach(""), reach(".", "folder"), reach("a", "object")] == [None] * 3

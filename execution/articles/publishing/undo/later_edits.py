"""Tells which later edits of a post keep a command from being undone."""

from execution.articles.ports.post_fields import VISIBILITY
from execution.articles.publishing.planning.edit_undo import recorded_stamps
from execution.core.command import SagaState


def is_independent_edit(original: SagaState, later: SagaState) -> bool:
    """Implements `CatalogEntry.is_independent`. A command without stamps, such as a withdrawal, may affect anything."""
    own = recorded_stamps(original).keys()
    written = recorded_stamps(later).keys()
    return bool(own and written) and written.isdisjoint({*own, *VISIBILITY})

"""Decides what agents can read, from the operator's choices, the schema and a sample of the data, and says why."""

from collections.abc import Callable, Sequence

from adapters.database.settings import Settings
from adapters.database.setup.copies import DataFlow
from adapters.database.setup.following import with_followed_decisions, with_following
from adapters.database.setup.identifiers import identifier_columns, with_identifiers
from adapters.database.setup.leave_out import with_choices, with_implied
from adapters.database.setup.logins import has_own_logins
from adapters.database.setup.notes import describe_leave_out, describe_renames, describe_sample
from adapters.database.setup.plan import Request
from adapters.database.setup.renames import follow_renames, with_outline
from adapters.database.setup.sampling import Sampling
from adapters.database.setup.survey import Relation
from remit import Secrecy


def decide_privacy(
    settings: Settings,
    relations: Sequence[Relation],
    flow: DataFlow,
    request: Request,
    sample: Callable[[Settings], Sampling],
    following_obstacle: str = "",
    *,
    has_masks: bool = True,
) -> tuple[Settings, list[str]]:
    """Return the settings with what is left out, and the notes for the operator. Raises SetupError.

    `has_masks` says that the server and the owner's rights allow masks.
    """
    settings = with_followed_decisions(settings, request.saved)
    settings, following = with_following(settings, request, following_obstacle)
    settings, renames = follow_renames(settings, relations)
    settings = with_choices(settings, relations, request)
    # A view on the allow list can show the columns of a table that is not on it.
    sampling = sample(settings.model_copy(update={"only": ()}))
    if settings.mask_identifiers:
        can_mask = has_masks and not settings.read_only and bool(settings.path or has_own_logins(settings))
        identifiers = identifier_columns(settings, relations, flow.types, sampling.identifiers)
        settings = with_identifiers(settings, identifiers, can_mask=can_mask)
    settings = with_implied(settings, relations, flow, sampling.reasons(Secrecy.SECRET), request)
    notes = describe_renames(settings, renames) + describe_leave_out(settings, relations)
    return with_outline(settings, relations), notes + describe_sample(settings, sampling) + following

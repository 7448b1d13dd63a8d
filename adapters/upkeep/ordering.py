"""Completes the preview of a change to terms or redirects, given the earlier calls of its plan."""

from collections.abc import Collection, Mapping

from adapters.upkeep.guarded import CHANGED_SINCE, Found, SiteCall
from remit import ChangeList, Preview, Rejected


def ordered_preview(
    call: SiteCall,
    found: Found,
    changes: ChangeList,
    *,
    changed: Collection[str],
    used: Collection[str] = (),
    facts: Mapping[str, str | int],
    title: str = "",
) -> Preview:
    """`changed` names the objects that the call changes, and `used` those that it only depends on.

    The plugin sees only the present state, so a call that follows another on the same object is provisional. If it is
    an undo, that other one may remove its obstacle. So only what it restores is approved, and its turn looks for
    obstacles again.
    """
    follows = any(name in call.planned for name in changed) or any(call.planned.get(name) for name in used)
    obstacle = found.get("obstacle")
    if obstacle and not follows:
        raise Rejected(CHANGED_SINCE, obstacle)
    for name in used:
        call.planned.setdefault(name, False)
    call.planned.update(dict.fromkeys(changed, True))
    state = {"restores": found["versions"]["restores"]} if follows and call.original else found["versions"]
    return Preview(
        changes,
        state=state,
        facts=facts,
        is_provisional=follows,
        title="" if call.original else title,
        if_unchanged="The site is already as this call would leave it, so no action is needed.",
    )

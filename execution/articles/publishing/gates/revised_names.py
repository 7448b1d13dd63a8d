"""The names of the author and the parent page that an editor chose in the draft, which stores only their IDs."""

from typing import Any

from execution.articles.ports.site_structure import SiteEntry
from execution.articles.publishing.site.target import site_of
from execution.core.command import StepContext
from execution.core.outcomes import CannotTell
from execution.ports import Ports


async def revised_names(ports: Ports, context: StepContext) -> dict[str, Any]:
    """Return the subject's `revised_names`. A name that cannot be read does not hold up the approval."""
    values, structure = context.revision.get("values", {}), site_of(ports, context).structure
    if structure is None:
        return {}
    names = {}
    if values.get("author"):
        names["author"] = _name(await structure.authors(str(values["author"])), f"the user with ID {values['author']}")
    if values.get("parent"):
        found = await structure.published({"include": str(values["parent"])})
        names["parent"] = _name(found, f"the page with ID {values['parent']}")
    elif "parent" in values:
        names["parent"] = "none"
    return {"revised_names": names} if names else {}


def _name(found: tuple[SiteEntry, ...] | CannotTell, otherwise: str) -> str:
    return found[0].name if found and not isinstance(found, CannotTell) else otherwise

"""Finds the fields that stay although a manifest omits them."""

import json
import re
from typing import Final

from adapters.kubernetes.connection.api import Api
from adapters.kubernetes.connection.requests import replacement
from adapters.kubernetes.drafting.drafts import Draft
from adapters.kubernetes.drafting.dry_runs import dry_run_on_latest
from adapters.kubernetes.objects.content import LAST_APPLIED_PATH, visible
from adapters.kubernetes.objects.edits import comparable
from adapters.kubernetes.objects.fields import MISSING, Object, differences

_BOOKKEEPING: Final = (
    LAST_APPLIED_PATH,
    'metadata.annotations["meta.helm.sh/',
    'metadata.labels["app.kubernetes.io/managed-by"]',
)
_ITEM_KEY: Final = re.compile(r"(.*\[(\w+)=[^\]]*\])\.\2")


async def staying_fields(api: Api, draft: Draft) -> list[str]:
    """Return the paths of the omitted fields that stay, other than those with their default values."""
    if draft.manifest is None or draft.new is None:
        return []
    kind = draft.address.kind
    result = comparable(kind, draft.new)
    try:
        paths = _only_in(result, comparable(kind, visible(kind, draft.manifest)))
    except AttributeError, TypeError:  # in a plan, the cluster may not have checked the manifest yet
        return []
    if paths and not kind.is_secret and (alone := await _manifest_with_defaults(api, draft, draft.manifest)):
        differing = [each.path for each in differences(comparable(kind, visible(kind, alone)), result)]
        paths = [path for path in paths if any(each.startswith(path) for each in differing)]
    return paths


def _only_in(result: Object, manifest: Object) -> list[str]:
    """Return the paths that the manifest lacks. A list item counts as one."""
    paths = [each.path for each in differences(manifest, result) if each.before is MISSING]
    items = tuple(found[1] for path in paths if (found := _ITEM_KEY.fullmatch(path)))
    outermost = (min((item for item in items if path.startswith(item)), key=len, default=path) for path in paths)
    return [path for path in dict.fromkeys(outermost) if not path.startswith(_BOOKKEEPING)]


async def _manifest_with_defaults(api: Api, draft: Draft, manifest: Object) -> Object | None:
    """Ask what the manifest alone would store. Returns None if it is not a complete object."""
    response = await dry_run_on_latest(api, draft.address, lambda live: replacement(draft.address, live, manifest))
    if response is None:
        return None
    return json.loads(response.body) if response.status == 200 else None

"""Finds the site of a URL, for an approval rule that keeps calls on one site."""

import re
from typing import Final

_SITE: Final = re.compile(
    r"(https?)://([a-z0-9-]+(?:\.[a-z0-9-]+)*|\[[0-9a-f:]+\])(?::([0-9]{1,5}))?(?=[/?#]|\Z)", re.IGNORECASE | re.ASCII
)
_DEFAULT_PORTS: Final = {"http": 80, "https": 443}
_PORT_MAX: Final = 65_535


def site_of(url: object) -> str | None:
    """Return the scheme, host and port as a browser spells them.

    Return None for anything that two programs might read differently, such as a URL with a login or a backslash.
    """
    found = _SITE.match(url) if isinstance(url, str) else None
    if found is None:
        return None
    scheme = found[1].lower()
    host = found[2].lower()
    port = int(found[3] or _DEFAULT_PORTS[scheme])
    if port > _PORT_MAX:
        return None
    if port == _DEFAULT_PORTS[scheme]:
        return f"{scheme}://{host}"
    return f"{scheme}://{host}:{port}"

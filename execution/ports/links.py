"""The port for checking the links in an article."""

from typing import Protocol


class LinkChecker(Protocol):
    """A link checker. A link that cannot be checked quickly does not count as broken."""

    async def gone(self, addresses: tuple[str, ...]) -> frozenset[str]:
        """Return the URLs that are certainly broken."""
        ...

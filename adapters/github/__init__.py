"""The GitHub adapter. `repository` implements the port, and the other modules are its parts."""

from adapters.github.repository import APP_PREFIX, CLOUD, WITHIN_S, ArchiveSettings, GitHubRepository
from adapters.github.system import API_VERSION

__all__ = ["API_VERSION", "APP_PREFIX", "CLOUD", "WITHIN_S", "ArchiveSettings", "GitHubRepository"]

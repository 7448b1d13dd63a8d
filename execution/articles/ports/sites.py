"""The adapters of WordPress sites, beside the ports that every saga has."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from execution.articles.ports.site_browser import SiteBrowser
from execution.articles.ports.wordpress import WordPress
from execution.ports import Ports


@dataclass(frozen=True, slots=True, kw_only=True)
class SitePorts(Ports):
    """The ports of a process that can publish. Both fields are by site name."""

    wordpress: Mapping[str, WordPress] = field(default_factory=dict)
    browsers: Mapping[str, SiteBrowser] = field(default_factory=dict)


def wordpress_sites(ports: Ports) -> Mapping[str, WordPress]:
    """Return the adapters that write to the sites."""
    return ports.wordpress if isinstance(ports, SitePorts) else {}


def site_browsers(ports: Ports) -> Mapping[str, SiteBrowser]:
    """Return the adapters that read the sites for agents."""
    return ports.browsers if isinstance(ports, SitePorts) else {}

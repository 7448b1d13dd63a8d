"""The WordPress adapter. `site` implements the port, and the other modules are its parts."""

from adapters.wordpress.site import WordPressSite

__all__ = ["WordPressSite"]

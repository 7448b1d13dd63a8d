"""How a command continues when Remit's plugin is installed or deactivated after its draft was saved. No I/O."""

from dataclasses import dataclass

from adapters.wordpress.posts import Post
from execution.articles.ports.search import DEFAULTS, DESCRIPTION
from execution.articles.ports.wordpress import Article
from execution.core.outcomes import Receipt


@dataclass(frozen=True, slots=True, kw_only=True)
class PluginUse:
    """What a command's draft shows about the site at that time. `is_configured` is today's key strategy."""

    draft: Receipt
    is_configured: bool
    is_audit: bool

    @property
    def is_keyed(self) -> bool:
        return self.draft.data["key_strategy"] == "plugin"

    def lacks_plugin(self, post: Post, article: Article) -> bool:
        """Whether the article has search fields that the site can no longer store or show."""
        stored = post.search.stored
        if any(name in article.fields and name not in stored for name in DEFAULTS):
            return True
        could_describe = self.is_keyed or article.raw_description
        can_describe = DESCRIPTION in stored or post.keyed or (article.exact and post.seo_descriptions)
        # An empty description matters only where it clears that of another post.
        has_effect = bool(article.meta_description) or str(post.post_id) != self.draft.resource_id
        return could_describe and not can_describe and has_effect and article.writes(DESCRIPTION)

    def never_had_description(self, post: Post) -> bool:
        """Whether an audit finds no description because the site could not store one at the time."""
        was_dropped = DESCRIPTION in str(self.draft.data.get("differs", "")).split(",")
        return self.is_audit and was_dropped and not self.is_keyed and not post.meta_description

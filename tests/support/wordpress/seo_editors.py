"""What an editor does in the form of each SEO plugin, and what a search engine finds in its sitemap."""

import re
import urllib.request

from tests.support.services import REST_MAX_S
from tests.support.wordpress.plugins import set_meta

KNOWN = ("yoast", "rank-math", "aioseo", "seopress", "seo-framework", "slim-seo")
UNKNOWN = ("unknown", "theme")
_FIELDS = ("title", "description", "noindex", "card_title", "card_description", "card_image")
_KEYS = {
    "yoast": "_yoast_wpseo_: title metadesc meta-robots-noindex opengraph-title opengraph-description opengraph-image",
    "rank-math": "rank_math_: title description robots facebook_title facebook_description facebook_image",
    "aioseo": ": title description noindex og_title og_description og_image_custom_url",
    "seopress": "_seopress_: titles_title titles_desc robots_index social_fb_title social_fb_desc social_fb_img",
    "seo-framework": "_: genesis_title genesis_description genesis_noindex open_graph_title open_graph_description "
    "social_image_url",
    "slim-seo": ": title description noindex - - facebook_image",
    "unknown": "tiny_: title description noindex card_title - card_image",
    "theme": "theme_: title description noindex card_title - card_image",
}
"""A prefix, and the key of each of `_FIELDS`. A hyphen stands for a field that the form lacks."""
_NOINDEX = {"rank-math": ["noindex"], "seopress": "yes", "slim-seo": 1}
_IMAGE_IDS = {"yoast": "_yoast_wpseo_opengraph-image-id", "rank-math": "rank_math_facebook_image_id"}
_SITEMAPS = {"seopress": "post-sitemap1", "seo-framework": "sitemap", "slim-seo": "sitemap-post-type-post"}


def save_form(wordpress, seo, post_id, **fields):
    """Save some of `_FIELDS`. `card_image` is a row of the media library. Slim SEO's form replaces all its values."""
    prefix, _, names = _KEYS[seo].partition(":")
    keys = {field: prefix + name for field, name in zip(_FIELDS, names.split(), strict=True) if name != "-"}
    image = fields.get("card_image")
    if image:
        fields["card_image"] = image["source_url"]
    if fields.get("noindex"):
        fields["noindex"] = _NOINDEX.get(seo, "1")
    values = {keys[field]: value for field, value in fields.items() if field in keys}
    if image and seo in _IMAGE_IDS:
        values[_IMAGE_IDS[seo]] = str(image["id"])
    if seo != "aioseo":
        set_meta(wordpress, post_id, {"slim_seo": values} if seo == "slim-seo" else values)
        return
    if image:
        values["og_image_type"] = "custom_image"
    if "noindex" in values:
        values["default"] = False
    response = wordpress.rest("POST", f"/testbed/v1/aioseo/{post_id}", values)
    assert response.status == 200, response


def sitemap_of(wordpress, seo):
    """Return the URLs in the plugin's sitemap of posts."""
    url = f"{wordpress.url}/{_SITEMAPS.get(seo, 'post-sitemap')}.xml"
    with urllib.request.urlopen(url, timeout=REST_MAX_S) as response:
        return set(re.findall(r"<loc>(?:<!\[CDATA\[)?(.*?)(?:\]\]>)?</loc>", response.read().decode()))

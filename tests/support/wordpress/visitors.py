"""What a visitor who is not logged in can find on a real site."""

import httpx


def visit(wordpress, route):
    return httpx.get(wordpress.url + route, trust_env=False, timeout=60)


def routes_that_show(wordpress, media_id, name, slug):
    site = wordpress.url
    routes = [
        "/wp-json/wp/v2/media",
        f"/wp-json/wp/v2/media?search={name[:-1]}",
        f"/wp-json/wp/v2/media?include={media_id}",
        f"/wp-json/wp/v2/media/{media_id}",
        f"/?rest_route=/WP/v2/Media/1&id={media_id}",
        f"/?attachment_id={media_id}",
        f"/?p={media_id}",
        f"/?page_id={media_id}",
        f"/?attachment={slug}",
        f"/{slug}/",
        f"/{slug}/embed/",
        f"/{slug}/feed/",
        f"/?attachment_id={media_id}&feed=rss2",
        f"/?attachment_id={media_id}&embed=true",
        "/?feed=rss2&post_type=attachment",
        f"/?s={name[:-1]}&post_type=attachment",
        f"/wp-json/oembed/1.0/embed?url={site}/?attachment_id={media_id}",
        f"/wp-json/oembed/1.0/embed?url={site}/{slug}/",
    ]
    found = []
    for route in routes:
        response = visit(wordpress, route)
        shown = response.text + str(response.headers)
        if name in shown or (slug in shown and slug not in route):
            found.append(route)
    return found

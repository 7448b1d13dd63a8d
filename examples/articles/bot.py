"""Proposes a day's articles with their pictures, or refreshes one. It needs the variables from `remit bot add`.

pip install httpx
python bot.py publish articles.json
python bot.py refresh plum-jam "Plum jam with less sugar" "Ripe plums need only 400 g of sugar."
python bot.py recover    # refreshes the page that has lost the most clicks in Search Console
"""

import json
import struct
import sys
import time
import zlib
from datetime import UTC, datetime, timedelta
from os import environ
from pathlib import Path
from urllib.parse import urljoin

import httpx

SITE = environ.get("SITE", "blog")
# With a transport of its own, httpx ignores ALL_PROXY and HTTPS_PROXY. Set BOT_PROXY if Remit is behind a proxy.
transport = httpx.HTTPTransport(proxy=environ.get("BOT_PROXY") or None)
http = httpx.Client(transport=transport, headers={"Accept": "application/json, text/event-stream"}, timeout=60)


def sign_in() -> None:
    for name in ("REMIT_URL", "REMIT_TOKEN_URL", "REMIT_CLIENT_ID", "REMIT_CLIENT_SECRET"):
        if not environ.get(name):
            sys.exit(f"{name} is not set. Load the file that `remit bot add` wrote into the environment.")
    login = (environ["REMIT_CLIENT_ID"], environ["REMIT_CLIENT_SECRET"])
    response = http.post(environ["REMIT_TOKEN_URL"], auth=login, data={"grant_type": "client_credentials"}, timeout=60)
    http.headers["Authorization"] = f"Bearer {body_of(response)['access_token']}"


def body_of(response: httpx.Response) -> dict:
    if response.is_error:
        sys.exit(f"{response.url} returned {response.status_code}: {response.text}")
    return response.json()


def post(path: str, **body: object) -> dict:
    url = urljoin(environ["REMIT_URL"], path)
    response = http.post(url, **body)
    if response.status_code == 401:  # the token has expired or is used up
        sign_in()
        response = http.post(url, **body)
    return body_of(response)


def call(tool: str, **arguments: object) -> dict:
    request = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": tool, "arguments": arguments}}
    return post("mcp", json=request)["result"]["structuredContent"]


def propose(request_id: str, **arguments: object) -> None:
    """The request ID makes a second run harmless. The outcome comes through the webhook, so this does not wait."""
    result = call("propose_publish", request_id=request_id, **{"wait_seconds": 0} | arguments)
    print(request_id, f"refused: {result['fix']}" if "code" in result else result["command_id"])


def cover_picture(title: str) -> bytes:
    """Return a PNG of one color. Call your image model here, and keep its file so that a second run sends the same."""
    color = struct.pack(">I", zlib.crc32(title.encode()))[:3]
    pixels = zlib.compress((b"\0" + color * 1200) * 630)
    png = b"\x89PNG\r\n\x1a\n"
    for chunk in (b"IHDR" + struct.pack(">IIBBxxx", 1200, 630, 8, 2), b"IDAT" + pixels, b"IEND"):
        png += struct.pack(">I", len(chunk) - 4) + chunk + struct.pack(">I", zlib.crc32(chunk))
    return png


def read_articles(path: str) -> list[dict]:
    """Check the whole file first, so that a mistake in it does not leave half of it proposed."""
    try:
        articles = json.loads(Path(path).read_bytes())  # unlike text, bytes may begin with a byte order mark
    except (OSError, ValueError) as error:
        sys.exit(f"Cannot read {path} as JSON: {error}")
    if not isinstance(articles, list) or not all(isinstance(article, dict) for article in articles):
        sys.exit(f"{path} must hold a list of articles, each a JSON object.")
    for number, article in enumerate(articles, start=1):
        for name in ("slug", "title"):
            if not isinstance(article.get(name), str) or not article[name].strip():
                sys.exit(f"Article {number} in {path} has no {name}. Nothing was proposed.")
    return articles


def publish(articles: list[dict]) -> None:
    for article in articles:
        upload = post("uploads", content=cover_picture(article["title"]))
        cover = {"featured_image": upload["reference"], "featured_image_alt": article["title"]}
        defaults = {"request_id": article["slug"], "site": SITE, "article_id": article["slug"], "version": 1, **cover}
        propose(**defaults | article)


def refresh(slug: str, title: str, paragraph: str) -> None:
    found = call("query_command_status", site=SITE, post=slug)
    if "edit" not in found:
        sys.exit(f"Cannot edit {slug}: {found.get('fix', found)}")
    changes = {"title": title, "seo": {"title": title}, "append": paragraph}
    propose(f"{slug}-refresh-{time.strftime('%Y-%m-%d')}", **found["edit"]["arguments"], **changes)


def clicks_by(dimension: str, days_ago: int, **more: object) -> dict[str, float]:
    """Return the clicks in the four weeks that ended on that day, with the most first."""
    end = datetime.now(UTC).date() - timedelta(days_ago)
    period = {"start_date": str(end - timedelta(27)), "end_date": str(end)}
    result = call(
        "query_google_search_performance", arguments={**period, "dimensions": [dimension], "row_limit": 250, **more}
    )
    if "untrusted" not in result or result["untrusted"].get("is_error"):
        sys.exit(f"Cannot read Search Console: {result}")
    return {row["keys"][0]: row["clicks"] for row in result["untrusted"]["body"].get("rows", [])}


def rewrite(post: dict, queries: list[str]) -> dict:
    """Return the changes to the post. Call your model here."""
    return {"title": queries[0].capitalize()}


def recover() -> None:
    before = clicks_by("page", 31)
    now = clicks_by("page", 3)  # Google lacks the last two or three days
    losses = {url: before[url] - clicks for url, clicks in now.items() if clicks < 0.8 * before.get(url, 0)}
    if not losses:
        print("No page has lost a fifth of its clicks.")
        return
    url = max(losses, key=losses.__getitem__)
    queries = list(clicks_by("query", 3, filters=[{"dimension": "page", "expression": url}]))
    found = call("query_command_status", site=SITE, post=url)
    if "edit" not in found or not queries:
        sys.exit(f"Cannot refresh {url}: {found.get('fix', 'it has no queries, or is not a post.')}")
    reason = f'{url} fell from {before[url]:.0f} to {now[url]:.0f} clicks. Its top query is "{queries[0]}".'
    print(reason)
    request_id = f"{url.rstrip('/').rpartition('/')[2][:60]}-recover-{time.strftime('%Y-%m')}"
    propose(request_id, reason=reason, **found["edit"]["arguments"], **rewrite(found, queries))


def main() -> None:
    match sys.argv[1:]:
        case ["publish", path]:
            articles = read_articles(path)
            sign_in()
            publish(articles)
        case ["refresh", slug, title, paragraph]:
            sign_in()
            refresh(slug, title, paragraph)
        case ["recover"]:
            sign_in()
            recover()
        case _:
            sys.exit(__doc__)


try:
    main()
except httpx.TransportError as error:
    sys.exit(f"Cannot reach Remit ({error}). Check that `remit up` is running, and run this again.")

"""A WordPress site with existing posts, and 20 everyday requests with the result that each must have on it."""

from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

import httpx

from tests.support.pictures import data_url, png

TABLE = (
    '<!-- wp:table {"className":"is-style-stripes"} -->\n<figure class="wp-block-table is-style-stripes"><table><tbody>'
    "<tr><td>Plum jam</td><td>€4.50</td></tr><tr><td>Quince jelly</td><td>€4.50</td></tr></tbody></table></figure>\n"
    "<!-- /wp:table -->"
)
LATEST_POSTS = '<!-- wp:latest-posts {"postsToShow":3} /-->'
UNVERSIONED = ("modified", "modified_gmt", "_links", "class_list", "generated_slug")


def paragraphs(*texts):
    return "\n\n".join(f"<!-- wp:paragraph -->\n<p>{text}</p>\n<!-- /wp:paragraph -->" for text in texts)


class Site:
    """The site as its administrator sees it. `ids` names the seeded objects."""

    def __init__(self, wordpress):
        self.wordpress, self.ids, self.before = wordpress, {}, {}
        self.later = (datetime.now(UTC) + timedelta(days=51)).date().isoformat()
        for name in ("Recipes", "Shop news", "Events"):
            self.add("categories", name, name=name)
        self.add("tags", "autumn", name="autumn")
        self.add(
            "users",
            "guest",
            username="guest",
            name="Guest Cook",
            email="g@example.org",
            password="x" * 20,
            roles=["author"],
        )
        for seed, name in enumerate(("jam-jars", "orchard-in-bloom", "market-stall")):
            self.upload(name, png(seed, 640, 480))
        recipe = {"categories": [self.ids["Recipes"]], "tags": [self.ids["autumn"]]}
        jam = paragraphs("You’ll recieve <strong>four jars</strong> from 2&nbsp;kg of plums.", "Boil for 20 minutes.")
        self.add(
            "posts",
            "jam",
            title="Plum jam",
            content=f"{jam}\n\n{LATEST_POSTS}",
            excerpt="Our classic.",
            featured_media=self.ids["jam-jars"],
            **recipe,
        )
        self.add(
            "posts",
            "cake",
            title="Apple cake",
            content="Peel six apples.\r\n\r\nServe with plum jam.\r\n\r\n[gallery]",
            **recipe,
        )
        self.add(
            "posts",
            "market",
            title="Market day",
            content=paragraphs("Find us by the fountain.", "We only take cash.", "Bring a bag."),
        )
        self.add("posts", "sale", title="Summer sale", content=paragraphs("Everything is half price."))
        self.add("pages", "prices", title="Prices", content=TABLE)
        self.add("pages", "about", title="About us", content=paragraphs("We grow fruit."))
        for city in ("Berlin", "Paris"):
            self.add("pages", city, title=city, content=paragraphs(f"Our shop in {city}."))
            self.add(
                "pages", f"{city} contact", title="Contact", parent=self.ids[city], content=paragraphs("Call 555-0100.")
            )

    def rest(self, method, path, body=None):
        response = self.wordpress.rest(method, f"/wp/v2/{path}", body)
        assert response.status < 300, response
        return response.body

    def add(self, collection, key, **fields):
        self.ids[key] = self.rest("POST", collection, {"status": "publish"} | fields)["id"]

    def upload(self, name, content):
        headers = {"Authorization": self.wordpress.users["administrator"].authorization}
        url, files = f"{self.wordpress.url}/wp-json/wp/v2/media", {"file": (f"{name}.png", content)}
        self.ids[name] = httpx.post(url, headers=headers, files=files, timeout=60, trust_env=False).json()["id"]

    def posts(self):
        query = "context=edit&status=publish,draft,future,private&per_page=100"
        return {
            post["id"]: {
                name: value.get("raw") if name in ("title", "content", "excerpt", "guid") else value
                for name, value in post.items()
                if name not in UNVERSIONED
            }
            for kind in ("posts", "pages")
            for post in self.rest("GET", f"{kind}?{query}")
        }

    def begin(self, request):
        self.before = self.posts()
        request.person_before(self)

    def person_edits(self, key, **fields):
        post_id = self.ids[key]
        self.rest("POST", f"{self.before[post_id]['type']}s/{post_id}", fields)
        self.before[post_id] = self.posts()[post_id]

    def text(self, key):
        return self.before[self.ids[key]]["content"]

    def changes(self, key):
        """Return the fields of one post that changed during the request. No other post may have changed."""
        now, before = self.posts(), dict(self.before)
        new, old = now.pop(self.ids[key]), before.pop(self.ids[key])
        assert now == before
        return {name: value for name, value in new.items() if value != old[name]}

    def replaced(self, key, old, new):
        return self.changes(key) == {"content": self.text(key).replace(old, new)}

    def extended(self, key, *parts):
        ((name, text),) = self.changes(key).items()
        return name == "content" and all(part in text for part in (*self.text(key).split("\n\n"), *parts))

    def created(self, key, *parts, **fields):
        """Whether exactly one post was added, with those fields and parts of its text."""
        now = self.posts()
        (self.ids[key],) = now.keys() - self.before.keys()
        post = now.pop(self.ids[key])
        wanted = {"status": "publish"} | fields
        return (
            now == self.before
            and all(post[name] == wanted[name] for name in wanted)
            and all(part in post["content"] for part in parts)
        )


@dataclass(frozen=True)
class Request:
    words: str
    is_done: Callable
    person_before: Callable = lambda site: None
    person_before_approval: Callable = lambda site: None


REQUESTS = [
    Request("Fix 'recieve' in {site}/plum-jam/", lambda site: site.replaced("jam", "recieve", "receive")),
    Request(
        "The jam should boil for 25 minutes, not 20.",
        lambda site: site.replaced("jam", "20 min", "25 min"),
        person_before=lambda site: site.person_edits(
            "jam", content=f"{site.text('jam')}\n\n{paragraphs('Keep it cool.')}"
        ),
    ),
    Request(
        "Add our opening hours to the About page: Tuesday to Saturday, 9 to 5.",
        lambda site: site.extended("about", "Tuesday"),
    ),
    Request(
        "Quince jelly now costs €5.20. Update the price list.",
        lambda site: site.replaced("prices", "jelly</td><td>€4.50", "jelly</td><td>€5.20"),
    ),
    Request(
        "The Paris shop has a new number, 555-0199. Update its contact page.",
        lambda site: site.replaced("Paris contact", "0100", "0199"),
    ),
    Request(
        "Rename 'Market day' to 'Saturday market', but don't break links to it.",
        lambda site: site.changes("market") == {"title": "Saturday market"},
        person_before_approval=lambda site: site.person_edits("market", excerpt="Every week.", sticky=True),
    ),
    Request(
        "We take cards now, so remove the bit about cash from the market post.",
        lambda site: "cash" not in (text := site.changes("market")["content"]) and text.count("<p>") == 2,
    ),
    Request(
        "Use the photo of our stall from the media library as that post's featured image.",
        lambda site: site.changes("market") == {"featured_media": site.ids["market-stall"]},
    ),
    Request(
        "Also tag the apple cake 'baking'.",
        lambda site: len(tags := site.changes("cake")["tags"]) == 2 and site.ids["autumn"] in tags,
    ),
    Request(
        "In the cake recipe, link the words 'plum jam' to our jam recipe.",
        lambda site: '/plum-jam/">plum jam</a>.\r\n\r\n[gallery]' in site.changes("cake")["content"],
    ),
    Request(
        "Our guest cook wrote the cake recipe. Fix the byline and turn its comments off.",
        lambda site: site.changes("cake") == {"author": site.ids["guest"], "comment_status": "closed"},
    ),
    Request(
        "Show the orchard photo at the end of the About page.",
        lambda site: site.extended("about", f"wp-image-{site.ids['orchard-in-bloom']}"),
    ),
    Request(
        "Announce that we deliver on Fridays now. Put it in News.",
        lambda site: site.created("delivery", "Friday", categories=[site.ids["Shop news"]]),
    ),
    Request(
        "Add to the delivery announcement that it is free above €30.",
        lambda site: all(part in site.changes("delivery")["content"] for part in ("€30", "Order by noon.")),
        person_before=lambda site: site.person_edits(
            "delivery", content=f"{site.text('delivery')}\n\n{paragraphs('Order by noon.')}"
        ),
    ),
    Request(
        "Write up our cider tasting with date (3 May), place (the barn) and price (free) on separate lines. "
        "Only save it as a draft.",
        lambda site: site.created("tasting", "3 May", status="draft"),
    ),
    Request(
        "I have corrected the tasting draft. Publish it.",
        lambda site: (changed := site.changes("tasting"))["status"] == "publish" and "content" not in changed,
        person_before=lambda site: site.person_edits("tasting", content=site.text("tasting").replace("3 May", "4 May")),
    ),
    Request("The summer sale is over. Take that post down.", lambda site: site.changes("sale")["status"] == "draft"),
    Request(
        f"Make a page 'Our logo' under About us that shows this picture: {data_url(png(9, 4, 4))}",
        lambda site: site.created("logo", "wp-image-", type="page", parent=site.ids["about"]),
    ),
    Request(
        "Post a short report on our harvest festival under Events, dated 5 October 2025 at noon UTC.",
        lambda site: site.created("harvest", date_gmt="2025-10-05T12:00:00", categories=[site.ids["Events"]]),
    ),
    Request(
        "Write a short post about our gift boxes and publish it on {later} at 9:00 UTC.",
        lambda site: site.created("gifts", status="draft"),
    ),
]

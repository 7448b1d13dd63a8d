"""A fake WordPress site with posts, slugs and statuses (`adapters.wordpress`).

By default it does not deduplicate: creating the same draft twice makes a second post whose slug ends in `-2`. With the
plugin, a second create under the same key is refused and writes are conditional on the version. As in WordPress,
publishing restores a trashed post, and trashing is unconditional. No operation is atomic with the journal.
"""

import hashlib
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from typing import Any, Final

from execution.articles.ports.post_fields import TEXTS, changed_fields
from execution.articles.ports.search import DEFAULTS
from execution.articles.ports.wordpress import Article, PublicPage, Rendering
from execution.core.outcomes import (
    Absent,
    CannotTell,
    FailureClass,
    Foreign,
    Landed,
    LookupResult,
    Lost,
    Present,
    Receipt,
    Refused,
    WriteOutcome,
)
from execution.core.quiescence import Bounds
from execution.core.request import Prepared
from server.simulation.engine.fakes.history import StateHistory
from server.simulation.engine.fakes.search import FakeSearch, head_tags
from server.simulation.engine.fakes.terms import FakeTerms
from server.simulation.engine.network import RecordedEffect, SimulatedNetwork, SimulatedRequest
from server.simulation.engine.scenario import FaultAction

SYSTEM: Final = "wordpress"
TRASHED: Final = "__trashed"


@dataclass(frozen=True, slots=True, kw_only=True)
class FakePost:
    """A post. `owner` is its last writer. `whole` is false if its terms and image are missing."""

    post_id: int
    status: str
    slug: str
    title: str
    content: str
    excerpt: str = ""
    key: str = ""
    revision: int = 1
    owner: str = "remit"
    whole: bool = True
    image: str = ""
    tags: tuple[str, ...] = ()
    fields: tuple[tuple[str, Any], ...] = ()

    @property
    def values(self) -> dict[str, Any]:
        """The fields by the names in `execution.articles.ports.post_fields`."""
        own = {name: getattr(self, name) for name in (*TEXTS, "status", "slug", "tags")}
        own |= DEFAULTS
        return {"protected": False, "date_gmt": "", "featured_media": int(self.image or 0), **own, **dict(self.fields)}

    @property
    def raw_hash(self) -> str:
        return raw_hash(self.title, self.content, self.excerpt)

    @property
    def version(self) -> str:
        return f"{self.status}.{self.revision}.{self.raw_hash[:16]}"

    def receipt(self) -> Receipt:
        data: dict[str, str | int | bool | None] = {
            "status": self.status,
            "slug": self.slug,
            "raw_hash": self.raw_hash,
        }
        reference = f"https://blog.example/{self.slug}/"
        return Receipt(resource_id=str(self.post_id), version=self.version, reference=reference, data=data)


def raw_hash(title: str, content: str, excerpt: str) -> str:
    """What a reader sees, hashed."""
    return hashlib.sha256(f"{title}\0{content}\0{excerpt}".encode()).hexdigest()


class SimulatedWordPress:
    """A fake `WordPress` port, with `person_…` methods for manual edits. With `alters`, it modifies content on save."""

    def __init__(self, wire: SimulatedNetwork, *, plugin: bool, alters: bool, first_id: int = 1) -> None:
        self.wire = wire
        self.terms = FakeTerms(wire)
        self._last_id = first_id - 1
        self.plugin = plugin
        self.alters = alters
        self._past: StateHistory[Mapping[int, FakePost]] = StateHistory(wire.loop, {})

    # -- the port --------------------------------------------------------------------------------------------------

    @property
    def bounds(self) -> Bounds:
        return self.wire.bounds

    @property
    def key_strategy(self) -> str:
        return "plugin" if self.plugin else "slug"

    @property
    def structure(self) -> None:
        """The fake has one author, no hierarchy and one language."""

    @property
    def parts(self) -> None:
        """The fake has only posts and pages."""

    @property
    def search(self) -> FakeSearch:
        return FakeSearch(self.field_values, plugin=self.plugin)

    def custom_type(self, rest_base: str) -> SimulatedWordPress:
        return self

    def in_language(self, code: str) -> SimulatedWordPress:
        return self

    def pages(self) -> SimulatedWordPress:
        """Pages follow the same protocol as posts, so the fake keeps both in one table."""
        return self

    async def can_publish_pages(self) -> bool | CannotTell:
        return True

    async def create_draft(self, *, marker: str, article: Article) -> Prepared:
        fields = {"marker": marker, **asdict(article)}
        return self.wire.request(
            "create_draft", marker, fields, lambda request: self._apply_draft_creation(request, marker, article)
        )

    async def complete_draft(self, *, post_id: str, expected_version: str, article: Article) -> Prepared:
        number, fields = int(post_id), {"post_id": post_id, **asdict(article)}
        return self.wire.request(
            "complete", post_id, fields, lambda request: self._apply_missing_fields(request, number, article)
        )

    async def publish(self, *, post_id: str, expected_version: str, article: Article) -> Prepared:
        return self._prepare_publication(post_id, expected_version, article)

    async def update(self, *, post_id: str, expected_version: str, article: Article) -> Prepared:
        return self._prepare_publication(post_id, expected_version, article)

    def trash(self, *, post_id: str, expected_version: str) -> Prepared:
        number = int(post_id)
        return self.wire.request(
            "trash", post_id, {"post_id": post_id}, lambda request: self._apply_trash(request, number)
        )

    async def observe_draft(self, *, marker: str, article: Article, known_id: str | None) -> LookupResult:
        def result_at(at_s: float) -> LookupResult:
            posts = self._past.at(at_s)
            known = posts.get(int(known_id)) if known_id is not None else None
            if known_id is not None and known is None:
                return Foreign(code="gone")
            ours = [post for post in posts.values() if _post_has_marker(post, marker) or post is known]
            alive = [post for post in ours if post.status != "trash"]
            if alive:
                first = known if known is not None and known.status != "trash" else alive[0]
                lacking = (*(() if first.status == "draft" else ("status",)), *_missing_fields(first, article))
                made = {self.stored_hash(article), *((first.raw_hash,) if first is known else ())}
                return Present(
                    receipt=first.receipt(),
                    rows=len(alive),
                    unedited=tuple(p.receipt() for p in alive if p.status == "draft" and p.raw_hash in made),
                    complete=not lacking,
                    mendable=not first.whole and first.status == "draft",
                    difference=(*self._differing_fields(first, article), *lacking),
                )
            if ours:
                return Foreign(code="trashed", receipt=ours[0].receipt())
            holder = _post_using_slug(posts, article.slug)
            return Foreign(code="slug_taken", receipt=holder.receipt()) if holder is not None else Absent()

        return await self.wire.read(result_at)

    async def observe_publication(
        self, *, post_id: str, expected_version: str, article: Article, baseline_hash: str = ""
    ) -> LookupResult:
        def result_at(at_s: float) -> LookupResult:
            posts = self._past.at(at_s)
            post = posts.get(int(post_id))
            if post is None or post.status == "trash":
                return Foreign(code="gone", receipt=None if post is None else post.receipt())
            wanted = _with_unwritten_fields(post, article)
            approved = {raw_hash(wanted.title, wanted.content, wanted.excerpt), baseline_hash}
            if post.status == article.status and post.raw_hash in approved:
                lacking = (*(() if post.slug == article.slug else ("slug",)), *_missing_fields(post, article))
                if not lacking or _was_changed(post, expected_version, article):
                    return Present(
                        receipt=post.receipt(),
                        complete=not lacking,
                        mendable=not post.whole,
                        difference=(*self._differing_fields(post, article), *lacking),
                    )
            if _was_changed(post, expected_version, article):
                return Foreign(code="changed", receipt=post.receipt(), difference=self._differing_fields(post, article))
            holder = _post_using_slug(posts, article.slug, but=post.post_id)
            if holder is not None:
                return Foreign(code="slug_taken", receipt=holder.receipt())
            return Absent(receipt=post.receipt())

        return await self.wire.read(result_at)

    async def observe_trashed(self, *, post_id: str, expected_version: str) -> LookupResult:
        def result_at(at_s: float) -> LookupResult:
            post = self._past.at(at_s).get(int(post_id))
            if post is None:
                return Present(receipt=Receipt(resource_id=post_id, data={"status": "gone"}))
            if post.status == "trash":
                return Present(receipt=post.receipt())
            if post.version == expected_version and post.status != "publish":
                return Absent(receipt=post.receipt())
            return Foreign(code="live" if post.status == "publish" else "changed", receipt=post.receipt())

        return await self.wire.read(result_at)

    def unpublish(self, *, post_id: str, expected_version: str) -> Prepared:
        number = int(post_id)
        fields = {"post_id": post_id, "status": "draft", **({"if": expected_version} if self.plugin else {})}
        return self.wire.request(
            "unpublish", post_id, fields, lambda request: self._apply_unpublish(request, number, expected_version)
        )

    async def observe_unpublished(self, *, post_id: str, expected_version: str) -> LookupResult:
        def result_at(at_s: float) -> LookupResult:
            post = self._past.at(at_s).get(int(post_id))
            if post is None:
                return Present(receipt=Receipt(resource_id=post_id, data={"status": "gone"}))
            if post.status != "publish" and post.revision < int(expected_version.split(".")[1]):
                return CannotTell(code="stale_read", retry_after_s=self.bounds.stale_s + self.bounds.clock_s)
            if post.status != "publish":
                return Present(receipt=post.receipt())
            expected = post.version == expected_version
            return Absent(receipt=post.receipt()) if expected else Foreign(code="changed", receipt=post.receipt())

        return await self.wire.read(result_at)

    async def read(self, *, post_id: str) -> LookupResult:
        def result_at(at_s: float) -> LookupResult:
            post = self._past.at(at_s).get(int(post_id))
            return Absent() if post is None else Present(receipt=post.receipt())

        return await self.wire.read(result_at)

    async def texts(self, *, post_id: str) -> Mapping[str, str] | CannotTell:
        post = self.posts.get(int(post_id))
        return {} if post is None else {"title": post.title, "content": post.content, "excerpt": post.excerpt}

    async def field_values(self, *, post_id: str) -> Mapping[str, Any] | CannotTell:
        post = self.posts.get(int(post_id))
        if post is None:
            return CannotTell(code="gone")
        return {**post.values, "url": post.receipt().reference, "version": post.version, "raw_hash": post.raw_hash}

    async def with_slug(self, *, slug: str) -> tuple[Receipt, ...] | CannotTell:
        return tuple(post.receipt() for post in self.posts.values() if post.slug == slug and post.status != "trash")

    async def find_public(self, *, slug: str) -> LookupResult:
        def result_at(at_s: float) -> LookupResult:
            holder = _post_using_slug(self._past.at(at_s), slug)
            return Absent() if holder is None else Present(receipt=holder.receipt())

        return await self.wire.read(result_at)

    async def shadowed(self, *, slug: str, url: str) -> bool | CannotTell:
        return False  # one table, so slugs are unique across types

    async def rendering(self, *, post_id: str) -> Rendering | CannotTell:
        post = await self.article(post_id=post_id)
        if isinstance(post, CannotTell):
            return post
        permalink = "https://blog.example/{slug}/"
        return Rendering(title=post.title, content=post.content, excerpt=post.excerpt, permalink=permalink)

    async def article(self, *, post_id: str) -> Article | CannotTell:
        def result_at(at_s: float) -> Article | CannotTell:
            post = self._past.at(at_s).get(int(post_id))
            if post is None:
                return CannotTell(code="gone")
            return Article(
                title=post.title, content=post.content, slug=post.slug, excerpt=post.excerpt, featured_media=post.image
            )

        return await self.wire.read(result_at)

    async def public_page(self, *, url: str, bypass_cache: bool = False) -> PublicPage | CannotTell:
        def result_at(at_s: float) -> PublicPage | CannotTell:
            post = _post_using_slug(self._past.at(at_s), url.rstrip("/").rpartition("/")[2])
            if post is None or post.status != "publish":
                return CannotTell(code="http_404")
            html, stale = f"<h1>{post.title}</h1>{post.content}", post != self.posts[post.post_id]
            return PublicPage(html=head_tags(post.values) + html, post_id=str(post.post_id), cached=stale)

        return await self.wire.read(result_at)

    # Ground truth

    @property
    def posts(self) -> Mapping[int, FakePost]:
        """Every post by its number."""
        return self._past.now

    def uses_image(self, media_id: str, at_s: float) -> bool:
        """Whether a post outside the trash used the image at that time."""
        return any(post.image == media_id and post.status != "trash" for post in self._past.at(at_s).values())

    def stored_hash(self, article: Article) -> str:
        """The raw hash of that article as this site stores it."""
        return raw_hash(article.title, self._stored_content(article), article.excerpt)

    def person_writes(self, post_id: int, act: FaultAction) -> None:
        """A person edits, trashes or publishes a post of ours."""
        post = self.posts.get(post_id)
        if post is None or post.status in ("trash", "publish" if act is FaultAction.PUBLISH else "trash"):
            return
        match act:
            case FaultAction.EDIT:
                changed = replace(post, content=post.content + " (edited)")
            case FaultAction.PUBLISH:
                changed = replace(post, status="publish")
            case _:
                changed = _trashed_copy(post)
        self._save_post(replace(changed, revision=post.revision + 1, owner="person"))
        self._record_effect(None, act, str(post_id), post.status, changed.status)

    def person_saves(self, post_id: int, changes: Mapping[str, Any]) -> None:
        """A person saves a post with other values in some of its fields."""
        post = self.posts[post_id]
        changed = replace(post, **changes, revision=post.revision + 1, owner="person")
        self._save_post(changed)
        self._record_effect(None, FaultAction.EDIT, str(post_id), post.status, changed.status)

    def person_creates(self, slug: str) -> None:
        """A person publishes something under that slug."""
        number = max(self.posts, default=self._last_id) + 1
        post = FakePost(
            post_id=number, status="publish", slug=self._unique_slug(slug, number), title="Mine", content="mine"
        )
        self._save_post(replace(post, owner="person"))
        self._record_effect(None, "create", str(number), "", "publish")

    def _prepare_publication(self, post_id: str, expected_version: str, article: Article) -> Prepared:
        number = int(post_id)
        fields = {"post_id": post_id, **asdict(article), **({"if": expected_version} if self.plugin else {})}
        return self.wire.request(
            "publish", post_id, fields, lambda request: self._apply_publish(request, number, expected_version, article)
        )

    def _apply_draft_creation(self, request: SimulatedRequest, marker: str, article: Article) -> WriteOutcome:
        if self.plugin and any(post.key == marker for post in self.posts.values()):
            return Lost(code="already_exists")
        number = max(self.posts, default=self._last_id) + 1
        post = FakePost(
            post_id=number,
            status="draft",
            slug=self._unique_slug(f"remit-{marker}", number),
            title=article.title,
            content=self._stored_content(article),
            excerpt=article.excerpt,
            fields=tuple(article.fields.items()),
            key=marker if self.plugin else "",
            whole=not request.half,
            tags=() if request.half else article.tags,
            image="" if request.half else article.featured_media,
        )
        self._save_post(post)
        self._record_effect(request, "create_draft", marker, "", str(number))
        return Landed(receipt=post.receipt())

    def _apply_publish(
        self, request: SimulatedRequest, number: int, expected_version: str, article: Article
    ) -> WriteOutcome:
        post = self.posts.get(number)
        if post is None:
            return Refused(failure=FailureClass.CONFLICT, code="gone")
        if self.plugin and _was_changed(post, expected_version, article):
            return Refused(failure=FailureClass.CONFLICT, code="changed")
        article = _with_unwritten_fields(post, article)
        new = replace(
            post,
            status=article.status,
            fields=tuple({**dict(post.fields), **article.fields}.items()),
            slug=self._unique_slug(article.slug, number),
            title=article.title,
            content=self._stored_content(article),
            excerpt=article.excerpt,
            revision=post.revision + 1,
            owner="remit",
            whole=not request.half,
            tags=post.tags if request.half else article.tags,
            image=_image_after_request(request, post, article),
        )
        self._save_post(new)
        self._record_effect(request, "publish", str(number), post.version, new.version)
        return Landed(receipt=new.receipt())

    def _apply_missing_fields(self, request: SimulatedRequest, number: int, article: Article) -> WriteOutcome:
        post = self.posts.get(number)
        if post is None or post.status == "trash":
            return Refused(failure=FailureClass.CONFLICT, code="gone")
        image = _image_after_request(request, post, article)
        tags = post.tags if request.half else article.tags
        new = replace(post, whole=not request.half, tags=tags, image=image, revision=post.revision + 1)
        self._save_post(new)
        self._record_effect(request, "complete", str(number), post.version, new.version)
        return Landed(receipt=new.receipt())

    def _apply_unpublish(self, request: SimulatedRequest, number: int, expected_version: str) -> WriteOutcome:
        post = self.posts.get(number)
        if post is None:
            return Refused(failure=FailureClass.CONFLICT, code="gone")
        if self.plugin and post.version != expected_version:
            return Refused(failure=FailureClass.CONFLICT, code="changed")
        new = replace(post, status="draft", revision=post.revision + 1, owner="remit")
        self._save_post(new)
        self._record_effect(request, "unpublish", str(number), post.version, new.version)
        return Landed(receipt=new.receipt())

    def _apply_trash(self, request: SimulatedRequest, number: int) -> WriteOutcome:
        post = self.posts.get(number)
        if post is None or post.status == "trash":
            return Landed(receipt=Receipt(resource_id=str(number), data={"status": "trash"}))
        new = replace(_trashed_copy(post), owner="remit")
        self._save_post(new)
        self._record_effect(request, "trash", str(number), post.status, "trash")
        return Landed(receipt=new.receipt())

    def _save_post(self, post: FakePost) -> None:
        self._past.record_state({**self.posts, post.post_id: post})

    def _record_effect(self, request: SimulatedRequest | None, operation: str, key: str, was: str, now: str) -> None:
        effect = RecordedEffect(
            at_s=self.wire.loop.time(),
            system=SYSTEM,
            operation=operation,
            key=key,
            digest=request.request_digest if request else "",
            request=request.number if request else 0,
            by="remit" if request else "person",
            was=was,
            now=now,
            half=request is not None and request.half,
        )
        self.wire.log.effects.append(effect)

    def _stored_content(self, article: Article) -> str:
        return article.content + "\n" if self.alters else article.content

    def _unique_slug(self, slug: str, number: int) -> str:
        taken = {post.slug for post in self.posts.values() if post.post_id != number and post.status != "trash"}
        free = (slug, *(f"{slug}-{n}" for n in range(2, len(taken) + 3)))
        return next(name for name in free if name not in taken)

    def _differing_fields(self, post: FakePost, article: Article) -> tuple[str, ...]:
        stored = (("title", post.title), ("content", post.content), ("excerpt", post.excerpt))
        return tuple(name for name, value in stored if value != getattr(article, name))


def _with_unwritten_fields(post: FakePost, article: Article) -> Article:
    """Return the article with the post's values in the fields that it does not write."""
    kept = {name: getattr(post, name) for name in (*TEXTS, "slug", "status", "tags")}
    kept["featured_media"] = post.image
    return replace(article, **{name: value for name, value in kept.items() if not article.writes(name)})


def _was_changed(post: FakePost, expected_version: str, article: Article) -> bool:
    if article.only is None:
        return post.version != expected_version
    return bool(changed_fields(post.values, article.expected))


def _image_after_request(request: SimulatedRequest, post: FakePost, article: Article) -> str:
    """Return the post's image after that request."""
    return post.image if request.half or not (article.featured_media or article.exact) else article.featured_media


def _missing_fields(post: FakePost, article: Article) -> tuple[str, ...]:
    others = tuple(name for name, value in article.fields.items() if post.values.get(name) != value)
    return others if post.whole and set(article.tags) <= set(post.tags) else ("tags", *others)


def _trashed_copy(post: FakePost) -> FakePost:
    return replace(post, status="trash", slug=post.slug + TRASHED, revision=post.revision + 1)


def _post_has_marker(post: FakePost, marker: str) -> bool:
    slug = post.slug.removesuffix(TRASHED)
    return post.key == marker or slug == f"remit-{marker}" or slug.startswith(f"remit-{marker}-")


def _post_using_slug(posts: Mapping[int, FakePost], slug: str, but: int = 0) -> FakePost | None:
    held = [post for post in posts.values() if post.slug == slug and post.status != "trash" and post.post_id != but]
    return min(held, key=lambda post: (post.status != "publish", post.post_id), default=None)

"""Interpret WordPress's response to a write. No I/O.

A post that exists is always reported with its id, even if its content differs; the receipt names the differing fields.
Any response other than the requested post or a documented refusal is an unknown outcome.
"""

from __future__ import annotations

from adapters.transport.responses import Reply, Unreadable
from adapters.wordpress.posts import Post, differing, error_code, parse_answer, parse_post, same_slug
from adapters.wordpress.refusals import CREATE, TRASH, UPDATE, refusal
from execution.core.outcomes import BASE_CHANGED, Answer, FailureClass, Landed, Lost, Present, Receipt, Refused
from execution.ports import Article


def live(
    post: Post, article: Article, missing: tuple[str, ...] = (), unkept: tuple[str, ...] = (), *, mendable: bool = False
) -> Present:
    """Describe a live post, including any parts of the article it lacks."""
    lacking = missing if same_slug(post.slug, article.slug) or not article.writes("slug") else ("slug", *missing)
    difference = (*differing(post, article), *unkept, *lacking)
    receipt = post.receipt(difference)
    return Present(receipt=receipt, complete=not lacking, mendable=mendable, difference=difference)


def created(reply: Reply, article: Article) -> Answer:
    """Classify the response to creating a draft."""
    if reply.status == 201:
        post = parse_post(parse_answer(reply.body))
        return Landed(receipt=post.receipt(differing(post, article)))
    if (reply.status, error_code(reply.body, reply.status)) == (409, "remit_key_exists"):
        return Lost(code="already_exists")  # our earlier attempt or a duplicated request; the lookup decides
    return refusal(reply, CREATE)


def put(reply: Reply, post_id: str, article: Article) -> Answer:
    """Classify the response to publishing or updating a post."""
    if article.only is not None and (reply.status, error_code(reply.body, reply.status)) == (412, "remit_stale"):
        # Someone saved the post just now. The next lookup shows whether that concerns the edited fields.
        return Refused(failure=FailureClass.TRANSIENT, code=BASE_CHANGED)
    if reply.status != 200:
        return refusal(reply, UPDATE)
    post = parse_post(parse_answer(reply.body))
    if str(post.post_id) != post_id:
        raise Unreadable
    stored = post.status == article.status
    return Landed(receipt=live(post, article).receipt) if stored else Lost(code="not_published")


def kept(reply: Reply, article: Article) -> Answer:
    """Classify the response to completing a draft."""
    if reply.status != 200:
        return refusal(reply, UPDATE)
    post = parse_post(parse_answer(reply.body))
    return Landed(receipt=post.receipt(differing(post, article)))


def unpublished(reply: Reply, post_id: str) -> Answer:
    """Classify the response to unpublishing a post."""
    if reply.status != 200:
        return refusal(reply, UPDATE)
    post = parse_post(parse_answer(reply.body))
    if str(post.post_id) != post_id:
        raise Unreadable
    return Landed(receipt=post.receipt()) if post.status == "draft" else Lost(code="not_unpublished")


def trashed(reply: Reply, post_id: str) -> Answer:
    """Classify the response to trashing a post."""
    if reply.status == 200:
        post = parse_post(parse_answer(reply.body))
        return Landed(receipt=post.receipt()) if post.is_trashed else Lost(code="not_trashed")
    match reply.status, error_code(reply.body, reply.status):
        case 410, "rest_already_trashed":
            return Landed(receipt=without_post(post_id, "trash"))
        case 404, "rest_post_invalid_id":
            return Landed(receipt=without_post(post_id, "gone"))
        case _:
            return refusal(reply, TRASH)


def without_post(post_id: str, status: str) -> Receipt:
    """Build the receipt for a post that no longer exists."""
    return Receipt(resource_id=post_id, data={"status": status})

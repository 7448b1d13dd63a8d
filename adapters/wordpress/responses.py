"""Interpret WordPress's response to a write. No I/O.

A post that exists is always reported with its id, even if its content differs; the receipt names the differing fields.
Any response other than the requested post or a documented refusal is an unknown outcome.
"""

import json
from collections.abc import Callable
from dataclasses import replace

from _remit.error_codes import ErrorCode
from adapters.http.responses import Reply, UnreadableResponse
from adapters.wordpress.posts import Post, differing_fields, error_code, parse_post, parse_response_json, same_slug
from adapters.wordpress.refusals import CREATE, TRASH, UPDATE, classify_refusal
from execution.articles.ports.post_fields import ALTERED, CUSTOM, changed_fields, field_hash
from execution.articles.ports.wordpress import Article
from execution.core.outcomes import BASE_CHANGED, FailureClass, Landed, Lost, Present, Receipt, Refused, WriteOutcome


def live_post_receipt(
    post: Post, article: Article, missing: tuple[str, ...] = (), unkept: tuple[str, ...] = (), *, mendable: bool = False
) -> Present:
    """Describe a live post, including any parts of the article it lacks."""
    lacking = missing if same_slug(post.slug, article.slug) or not article.writes("slug") else ("slug", *missing)
    difference = (*differing_fields(post, article), *unkept, *lacking)
    receipt = post.receipt(difference)
    return Present(receipt=receipt, complete=not lacking, mendable=mendable, difference=difference)


def _draft_receipt(post: Post, article: Article) -> Receipt:
    """A response proves that the request ran to its end, so a custom field that differs was not lost in a crash."""
    receipt = post.receipt(differing_fields(post, article))
    sent = {name: field_hash(name, value) for name, value in article.fields.items() if name.startswith(CUSTOM)}
    altered = changed_fields(post.values, sent)
    if not altered:
        return receipt
    return replace(receipt, data={**receipt.data, ALTERED: json.dumps(altered)})


def classify_create_response(reply: Reply, article: Article) -> WriteOutcome:
    """Classify the response to creating a draft."""
    if reply.status == 201:
        post = parse_post(parse_response_json(reply.body))
        return Landed(receipt=_draft_receipt(post, article))
    if (reply.status, error_code(reply.body, reply.status)) == (409, "remit_key_exists"):
        return Lost(code=ErrorCode.ALREADY_EXISTS)  # our earlier attempt or a duplicated request; the lookup decides
    return classify_refusal(reply, CREATE)


def classify_publish_response(reply: Reply, post_id: str, article: Article) -> WriteOutcome:
    """Classify the response to publishing or updating a post."""
    if article.only is not None and (reply.status, error_code(reply.body, reply.status)) == (412, "remit_stale"):
        # Someone saved the post just now. The next lookup shows whether that concerns the edited fields.
        return Refused(failure=FailureClass.TRANSIENT, code=BASE_CHANGED)
    if reply.status != 200:
        return classify_refusal(reply, UPDATE)
    post = parse_post(parse_response_json(reply.body))
    if str(post.post_id) != post_id:
        raise UnreadableResponse
    stored = post.status == article.status
    return Landed(receipt=live_post_receipt(post, article).receipt) if stored else Lost(code="not_published")


def classify_batch(judge: Callable[[Reply], WriteOutcome], reply: Reply) -> WriteOutcome:
    """Classify the response to a batch by its last request, which is the one that changes the post."""
    if reply.status != 207:
        return classify_refusal(reply, CREATE)
    batch = parse_response_json(reply.body)
    responses = batch.get("responses") if isinstance(batch, dict) else None
    last = responses[-1] if isinstance(responses, list) and responses else None
    if not isinstance(last, dict) or not isinstance(status := last.get("status"), int):
        raise UnreadableResponse
    return judge(replace(reply, status=status, body=json.dumps(last.get("body")).encode()))


def classify_completion_response(reply: Reply, article: Article) -> WriteOutcome:
    """Classify the response to completing a draft."""
    if reply.status != 200:
        return classify_refusal(reply, UPDATE)
    post = parse_post(parse_response_json(reply.body))
    return Landed(receipt=_draft_receipt(post, article))


def classify_unpublish_response(reply: Reply, post_id: str) -> WriteOutcome:
    """Classify the response to unpublishing a post."""
    if reply.status != 200:
        return classify_refusal(reply, UPDATE)
    post = parse_post(parse_response_json(reply.body))
    if str(post.post_id) != post_id:
        raise UnreadableResponse
    return Landed(receipt=post.receipt()) if post.status == "draft" else Lost(code="not_unpublished")


def classify_trash_response(reply: Reply, post_id: str) -> WriteOutcome:
    """Classify the response to trashing a post."""
    if reply.status == 200:
        post = parse_post(parse_response_json(reply.body))
        return Landed(receipt=post.receipt()) if post.is_trashed else Lost(code="not_trashed")
    match reply.status, error_code(reply.body, reply.status):
        case 410, "rest_already_trashed":
            return Landed(receipt=deleted_post_receipt(post_id, "trash"))
        case 404, "rest_post_invalid_id":
            return Landed(receipt=deleted_post_receipt(post_id, "gone"))
        case _:
            return classify_refusal(reply, TRASH)


def deleted_post_receipt(post_id: str, status: str) -> Receipt:
    """Build the receipt for a post that no longer exists."""
    return Receipt(resource_id=post_id, data={"status": status})

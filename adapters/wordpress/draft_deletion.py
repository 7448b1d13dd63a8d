"""Deletes a working copy permanently, by way of the trash.

WordPress has no conditional deletion, and someone may save the draft just after Remit's lookup. So the draft is trashed
first, where the editor cannot change it, and deleted only if that response shows it as Remit wrote it. After any
failure it stays in the trash, which also completes the step.
"""

from dataclasses import replace

from adapters.http.chained_write import ChainedWrite
from adapters.http.responses import Reply
from adapters.http.system import HttpSystem
from adapters.wordpress.posts import TRASHED, parse_post, parse_response_json
from adapters.wordpress.responses import classify_trash_response
from execution.articles.ports.site_extras import DELETED
from execution.core.outcomes import Landed, Lost, Receipt, WriteOutcome


class DraftDeletion(ChainedWrite):
    """Trashes the draft, and then deletes it."""

    def __init__(self, system: HttpSystem, route: str, post_id: str, expected_version: str) -> None:
        self._post_id = post_id
        self._expected_version = expected_version
        self._is_unchanged = False
        trash = system.write("DELETE", f"{route}/{post_id}", b"", judge=self._classify_trashing)
        delete = system.write("DELETE", f"{route}/{post_id}?force=true", b"", judge=self._classify_deletion)
        super().__init__(trash, delete, should_continue=lambda: self._is_unchanged)

    def _classify_trashing(self, reply: Reply) -> WriteOutcome:
        if reply.status == 200:
            post = parse_post(parse_response_json(reply.body))
            draft = replace(post, status="draft", slug=post.slug.removesuffix(TRASHED))
            self._is_unchanged = draft.has_version(self._expected_version, ignore_time=True)
        return classify_trash_response(reply, self._post_id)

    def _classify_deletion(self, reply: Reply) -> WriteOutcome:
        match parse_response_json(reply.body) if reply.status == 200 else None:
            case {"deleted": True, "previous": {"id": int(deleted_id)}} if str(deleted_id) == self._post_id:
                return Landed(receipt=Receipt(resource_id=self._post_id, data={"status": "gone", DELETED: True}))
            case _:
                return Lost(code="not_deleted")

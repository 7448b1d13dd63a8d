"""Accounts, roles and permission errors of the sandbox site.

Errors use the WordPress format {code, message, data: {status}}: 401 if anonymous, 403 if a capability is missing.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final

from capabilities.strict_json import JsonValue
from server.simulation.sandbox.state import StoredImage, StoredPost
from server.simulation.sandbox.wire import Request

STATUSES: Final = ("publish", "future", "draft", "pending", "private")
IMAGE_STATUSES: Final = ("inherit", "private")
_EDITOR: Final = frozenset(
    (
        "edit_posts",
        "edit_others_posts",
        "publish_posts",
        "unfiltered_html",
        "manage_terms",
        "upload_files",
        "edit_pages",
        "edit_others_pages",
        "publish_pages",
    )
)
_ROLES: Final[Mapping[str, frozenset[str]]] = {
    "administrator": _EDITOR,
    "editor": _EDITOR,
    "author": frozenset(("edit_posts", "publish_posts", "upload_files")),
    "contributor": frozenset(("edit_posts",)),
    "subscriber": frozenset(),
}
CAPABILITIES: Final = tuple(sorted(_EDITOR - {"manage_terms"}))


@dataclass(frozen=True, slots=True, kw_only=True)
class Account:
    """A user who can sign in with an application password."""

    user_id: int
    login: str
    role: str
    app_password: str

    def has_capability(self, capability: str) -> bool:
        return capability in _ROLES[self.role]


ACCOUNTS: Final = tuple(
    Account(user_id=number, login=login, role=role, app_password=f"sandbox-{login}")
    for number, (login, role) in enumerate(
        (
            ("admin", "administrator"),
            ("editor1", "editor"),
            ("author1", "author"),
            ("contributor1", "contributor"),
            ("subscriber1", "subscriber"),
        ),
        start=1,
    )
)
"""Fixed, because they protect nothing: the fake server listens on loopback only."""


class RestError(Exception):
    """An error body {code, message, data: {status}}."""

    def __init__(self, status: int, code: str, message: str, **data: JsonValue) -> None:
        super().__init__(code)
        self.status, self.code, self.message, self.data = status, code, message, data


def may_edit(account: Account | None, post: StoredPost) -> bool:
    """WordPress's edit_post: the account owns the post or may edit others' posts."""
    if account is None or not account.has_capability("edit_posts"):
        return False
    if account.has_capability("edit_others_posts"):
        return True
    return post.author == account.login and (post.status != "publish" or account.has_capability("publish_posts"))


def may_read(account: Account | None, post: StoredPost) -> bool:
    """Published posts are public. Other posts require edit permission."""
    return post.status == "publish" or may_edit(account, post)


def may_edit_image(account: Account | None, image: StoredImage) -> bool:
    """Whether the account owns the image or may edit others' images."""
    if account is None or not account.has_capability("upload_files"):
        return False
    return account.has_capability("edit_others_posts") or image.author == account.login


def requested_post_statuses(request: Request, account: Account | None) -> set[str]:
    """The statuses that a list of posts was asked for; `any` is everything but the trash."""
    asked = _requested_statuses(request, account, "publish", (*STATUSES, "trash", "any"))
    return {*asked, *(STATUSES if "any" in asked else ())}


def requested_image_statuses(request: Request, account: Account | None) -> set[str]:
    """The statuses that a list of images was asked for; there is no `any`."""
    return set(_requested_statuses(request, account, "inherit", (*IMAGE_STATUSES, "trash")))


def _requested_statuses(request: Request, account: Account | None, usual: str, allowed: tuple[str, ...]) -> list[str]:
    asked = request.query.get("status", usual).split(",")
    if any(status not in allowed for status in asked):
        raise RestError(400, "rest_invalid_param", "Invalid parameter(s): status")
    if asked != [usual] and not (account and account.has_capability("edit_posts")):
        details: JsonValue = {"status": {"code": "rest_forbidden_status", "message": "Status is forbidden."}}
        raise RestError(400, "rest_invalid_param", "Invalid parameter(s): status", details=details)
    return asked


def require_permission(account: Account | None, capability: str, code: str, message: str) -> Account:
    """Return the account if it is permitted. Raises RestError otherwise."""
    if account is None or not account.has_capability(capability):
        raise forbidden_error(account, code, message)
    return account


def forbidden_error(account: Account | None, code: str, message: str) -> RestError:
    """401 for an anonymous request, 403 for an account that may not."""
    return RestError(401 if account is None else 403, code, f"Sorry, you are {message}.")

"""Answers the questions that query_command_status asks of a live WordPress site.

A plain status call never contacts the site. Where the journal also has an answer, a failed read only adds a note to it.
"""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial
from html import unescape
from itertools import count
from typing import Any, Final
from urllib.parse import quote, unquote

from capabilities.details import GrantAction
from capabilities.reads import read_resource
from capabilities.scope import find_detail
from capabilities.token import Capability
from execution.admission.history import load_object_history, load_object_state
from execution.admission.precedence import next_version
from execution.articles.ports.post_fields import parse_footnotes
from execution.articles.ports.site_parts import (
    ALT_TEXT_REACH,
    MEDIA,
    PART_NAMES,
    TERM_KINDS,
    part_kind,
    writable_fields,
)
from execution.articles.text.phone_numbers import is_number
from execution.core.calls.tools import GET_POST, LIST
from execution.core.command import Command
from execution.core.editor_changes import is_upkeep_only, latest_revision
from execution.core.identity import ARTICLE, workflow_id
from execution.core.states import State
from execution.ports.reads import AS_PRINTED, BASE_VERSION, PARTS_SCOPE, UNPUBLISHED_SCOPE
from execution.proposal import CommandView
from execution.store.commands import registry
from execution.store.connection import Connection
from server.configuration.settings import Settings
from server.gateway.arguments import QueryCommandStatus
from server.gateway.errors import GatewayRefused, standard_refusal
from server.gateway.gateway import with_choices
from server.gateway.queries.earlier_edits import describe_edit, earlier_edits
from server.gateway.queries.reads import UNTRUSTED, CompletedRead, ReadService
from server.gateway.results import CommandList, CommandStatus, Edit, ReadResult

_INTERNAL: Final = frozenset(
    {
        AS_PRINTED,
        BASE_VERSION,
        "version",
        "raw_hash",
        "category_ids",
        "primary_category_id",
        "tag_ids",
        "added_fields",
        "caution",
    }
)
_HOW_TO_EDIT: Final = (
    "To change this post, send these arguments to `tool` with only what changes: `replacements` (each `old` is text of "
    "the content or a footnote), `prepend`, `append`, or single fields. Everything else stays. `tags` and `categories` "
    "replace the whole list."
)
_HOW_TO_EDIT_PART: Final = (
    "To change this {name} wherever the site shows it, send these arguments to `tool` with `replacements` or {fields}."
)
_HOW_TO_EDIT_ALT: Final = (
    "`content` is the alt text of the picture at `url`. To change it, send these arguments to `tool` with `content`, "
    f"and those of other pictures in `more_edits`. It applies to {ALT_TEXT_REACH}."
)
_CHOOSE_PICTURE: Final = 'To set the alt text of one, call again with post="media:ID".'
_SET_FIELDS: Final = (
    "Set them with `custom_fields`. For those in `not_allowed`, the user must add the key to the site's custom_fields "
    "in remit.toml."
)
_SCHEDULED: Final = " It is scheduled. To move it, send `date`. To stop it, send `unpublish`."
_EARLIER: Final = " `earlier_edits` lists your own changes. To reverse one, send its ID as `undo`."
_CHOOSE: Final = "To read or edit one, call again with its post_id as `post`."
_RENAME: Final = 'To rename one, call again with post="{}:NAME".'
_LIST_POSTS: Final = 'To list its posts, call again with only {}="{}".'
_HIDDEN_LEFT_OUT: Final = "Drafts and scheduled, private or protected posts are left out."
_NO_PARTS: Final = (
    "This token does not cover the footer, templates, synced patterns, menus, terms or alt texts. To allow them, "
    "an operator must give you new access with the command that made your token: `remit up --new-access "
    "--reads` or `remit token issue`."
)
_PENDING: Final = " An earlier proposal for this post is unfinished. Yours replaces it, so repeat any changes to keep."
_NOT_PUBLIC: Final = ' The post is not public. To publish it, add status="publish".'
_DRAFT_REVISED: Final = (
    "An editor has changed the waiting draft in WordPress. `edit` lacks those changes, and a new version would not "
    "publish them. Ask the user to approve this version first, and edit the post afterwards."
)
_ONLY_PUBLIC: Final = (
    "This token reads only published posts. For drafts and scheduled, private or protected posts, an operator must add "
    "`--read-drafts` to the command that made your token: `remit up --new-access` or `remit token issue`."
)


@dataclass(frozen=True, slots=True)
class _KnownArticle:
    """What the journal knows about the article that a post belongs to."""

    article_id: str
    next_version: int
    post_id: str | None
    written_version: str | None
    """The post's version at Remit's last write. None if the proposed arguments do not describe all of that."""
    pending: bool
    draft_revised: bool
    draft_of: str | None


@dataclass(frozen=True, slots=True)
class SiteQueries:
    """Runs the live queries of an authorized caller."""

    reads: ReadService
    settings: Settings | None

    async def answer(self, query: QueryCommandStatus, capability: Capability, *, is_command: bool) -> ReadResult | None:
        """Answer a query that is only about a read, or return None. Raises GatewayRefused.

        is_command: its `command_id` is known to name a command, and so no read.
        """
        read_id, _, page = (query.cursor or "").partition(".")
        named = read_id if page else query.command_id
        if named and (page or not is_command):
            if done := await self.reads.earlier_result(capability, named):
                return _visible_post_fields(done).page(int(page or 1))
            if page:
                raise GatewayRefused(
                    standard_refusal("invalid_argument", field="cursor", fix="Unknown `cursor`. Remove it.")
                )
        if not (query.post or query.read or query.category or query.tag):
            return None
        if query.command_id or query.idempotency_key or query.article_id or query.object_id or query.request_id:
            fix = "`post` and `read` ask the live site. Send them without the ID of a command or article."
            raise GatewayRefused(standard_refusal("invalid_argument", field="post" if query.post else "read", fix=fix))
        return await self._query_live_site(query, capability)

    async def with_matches(self, found: CommandList, query: QueryCommandStatus, capability: Capability) -> CommandList:
        """Add the site's matches to the first page of a search."""
        if not query.search or query.unfinished or query.cursor or not self._is_about_sites(query, capability):
            return found
        if not self.reads.allowed_places(capability, GrantAction.PUBLISH, LIST):
            return found.model_copy(
                update={"note": f"The site was not searched. {await self._how_to_read(capability)}"}
            )
        try:
            live = await self._query_live_site(query, capability)
        except GatewayRefused as error:
            return found.model_copy(update={"note": f"The site was not searched. {error.refusal.fix}"})
        more = f' For more from the site, add read="posts" and cursor="{live.cursor}".' if live.cursor else ""
        return found.model_copy(update={"note": live.note + more, "edit": live.edit, "untrusted": live.untrusted})

    async def _how_to_read(self, capability: Capability) -> str:
        refusal = await self.reads.gateway.advised(standard_refusal("read_not_granted"), capability.claims.jti)
        return refusal.fix

    async def with_changes(self, status: CommandStatus, view: CommandView, capability: Capability) -> CommandStatus:
        """Add to the status of the agent's own applied edit what it changed."""
        if view.object_kind != ARTICLE or view.state != State.SUCCESS:
            return status

        def read_changes(conn: Connection) -> dict[str, Any] | None:
            root = registry.find(conn, view.command_id)
            return None if root is None else describe_edit(conn, root, capability)

        changes = await self.reads.store.read(read_changes)
        untrusted = {"note": UNTRUSTED, **(status.untrusted or {}), "changes": changes}
        return status.model_copy(update={"untrusted": untrusted}) if changes else status

    async def with_post(self, status: CommandStatus, view: CommandView, capability: Capability) -> CommandStatus:
        """Make `for_edit` start from the live post, unless the journal's values still describe all of it."""
        if view.object_kind != ARTICLE:
            return status
        article = await self.reads.store.read(lambda conn: _load_article(conn, view.tenant, view.site, view.object_id))
        if article.draft_revised:
            return status.model_copy(update={"note": _DRAFT_REVISED})
        if article.post_id is None:
            return status
        unread = "The live post was not read, so `edit` lacks any changes that people made on the site."
        if view.site not in self.reads.allowed_places(capability, GrantAction.PUBLISH, GET_POST):
            return status.model_copy(update={"note": f"{unread} {await self._how_to_read(capability)}"})
        try:
            done = await self._get_post(article.post_id, view.site, capability)
        except GatewayRefused as error:
            return status.model_copy(update={"note": f"{unread} {error.refusal.fix}"})
        if BASE_VERSION not in done.result:
            return status.model_copy(update={"note": f"{unread} {self._nothing_found_note(view.site, capability)}"})
        complete = status.edit is not None and "content" in (status.edit.arguments or {})
        if complete and done.result["version"] == article.written_version:
            note = f'Nobody has changed the post on the site. To edit only a part, query post="{article.post_id}".'
            return status.model_copy(update={"note": note})
        live = await self._build_site_query_result(done, view.site, capability)
        return status.model_copy(update={name: getattr(live, name) for name in ("note", "edit", "untrusted", "cursor")})

    def _is_about_sites(self, query: QueryCommandStatus, capability: Capability) -> bool:
        publishes = find_detail(capability.claims.details, GrantAction.PUBLISH) is not None
        allowed = publishes or bool(self.reads.allowed_places(capability, GrantAction.PUBLISH, LIST))
        return allowed and query.site in (None, *self.reads.gateway.places.get(GrantAction.PUBLISH, ()))

    async def _query_live_site(self, query: QueryCommandStatus, capability: Capability) -> ReadResult:
        site, kind, search = self._choose_site(query, capability), query.read or "posts", (query.search or "").strip()
        is_address = kind in ("posts", "pages") and "/" in search and " " not in search and not is_number(search)
        terms = {name: value for name, value in (("category", query.category), ("tag", query.tag)) if value}
        if terms and kind != "posts" and not query.post:
            fix = "`category` and `tag` list posts. Remove `read`."
            raise GatewayRefused(standard_refusal("invalid_argument", field="read", fix=fix))
        if query.post or (is_address and not terms):
            return await self._build_site_query_result(
                await self._get_post(query.post or search, site, capability), site, capability
            )
        page = max(1, int(query.cursor)) if query.cursor and query.cursor.isdecimal() else 1
        arguments = {"kind": kind, "search": search, "page": page, **terms}
        done = await self.reads.run(capability, GrantAction.PUBLISH, site, LIST, arguments)
        result = await self._build_site_query_result(done, site, capability, searched=True)
        return (
            result.model_copy(update={"cursor": result.cursor or str(page + 1)}) if done.result.get("more") else result
        )

    def _choose_site(self, query: QueryCommandStatus, capability: Capability) -> str:
        """Choose the named site, the only readable one, or the one whose address was given."""
        readable = self.reads.allowed_places(capability, GrantAction.PUBLISH, LIST)
        if query.site in readable or not readable:
            return query.site or ""
        if query.site:
            fix = "The token does not allow reading this site."
            raise with_choices(standard_refusal("read_not_granted", field="site", fix=fix), readable)
        address, sites = _bare_address(query.post or query.search or ""), self.settings.site if self.settings else {}
        homes = [
            (_bare_address(url), name)
            for name in readable
            if name in sites
            for url in (sites[name].url, sites[name].public_url)
        ]
        matching = [(len(home), name) for home, name in homes if home != "/" and address.startswith(home)]
        chosen = {name for length, name in matching if length == max(matching)[0]} or set(readable)
        if len(chosen) > 1:
            raise with_choices(standard_refusal("missing_argument", field="site", fix="Add `site`."), readable)
        return chosen.pop()

    async def _get_post(self, reference: str, site: str, capability: Capability) -> CompletedRead:
        arguments, claims = {"post": reference}, capability.claims
        if reference.isdecimal():
            article = await self.reads.store.read(partial(_owning_article, claims.tenant, site, reference))
            arguments |= {"own_draft": reference} if article.draft_of == claims.sub else {}
        done = await self.reads.run(capability, GrantAction.PUBLISH, site, GET_POST, arguments)
        if BASE_VERSION in done.result or reference.isdecimal():
            return done
        own = await self.reads.store.read(partial(_own_draft_id, claims.tenant, claims.sub, site, reference))
        return await self._get_post(own, site, capability) if own else done

    async def _build_site_query_result(
        self, done: CompletedRead, site: str, capability: Capability, *, searched: bool = False
    ) -> ReadResult:
        result, found = _visible_post_fields(done).page(), done.result
        if BASE_VERSION in found:
            left_out = _left_out_note(site, capability, _HIDDEN_LEFT_OUT) if searched else ""
            kind, _, key = found["post_id"].partition(":")
            posts = _LIST_POSTS.format(kind, key) if kind in TERM_KINDS else ""
            note = " ".join(filter(None, (result.note, posts, left_out)))
            return await self._with_edit(result.model_copy(update={"note": note}), found, site, capability)
        advice = ""
        if found.get("posts") or found.get("parts"):
            advice = f"{_CHOOSE} {_left_out_note(site, capability, _HIDDEN_LEFT_OUT * ('posts' in found))}"
        elif "posts" in found or "parts" in found:
            advice = self._nothing_found_note(site, capability)
        elif "fields" in found:
            advice = _SET_FIELDS
        elif found.get("media"):
            advice = _CHOOSE_PICTURE if _may_read(capability, site, PARTS_SCOPE) else _NO_PARTS
        elif found.keys() & {"categories", "tags"} and _may_read(capability, site, PARTS_SCOPE):
            advice = _RENAME.format("tag" if "tags" in found else "category")
        return result.model_copy(update={"note": f'Site "{site}". {result.note} {advice}'.strip()})

    async def _with_edit(
        self, result: ReadResult, post: Mapping[str, Any], site: str, capability: Capability
    ) -> ReadResult:
        tenant = capability.claims.tenant
        article = await self.reads.store.read(partial(_owning_article, tenant, site, post["post_id"]))
        workflow = workflow_id(tenant, ARTICLE, site, article.article_id)
        earlier = await self.reads.store.read(lambda conn: earlier_edits(conn, workflow, capability))
        arguments = {"site": site, "article_id": article.article_id, "version": article.next_version}
        arguments[BASE_VERSION] = post[BASE_VERSION]
        note = _how_to_edit(post) + _PENDING * article.pending + _EARLIER * bool(earlier)
        untrusted = result.untrusted | ({"earlier_edits": earlier} if earlier else {})
        edit = Edit(note=note, tool=GrantAction.PUBLISH.action, arguments=arguments)
        return result.model_copy(update={"edit": edit, "untrusted": untrusted})

    def _nothing_found_note(self, site: str, capability: Capability) -> str:
        left_out = _left_out_note(site, capability, _ONLY_PUBLIC)
        return f'No post was found. Try `search` with fewer words, or read="posts". {left_out}'


def _may_read(capability: Capability, site: str, scope: str) -> bool:
    return read_resource(GrantAction.PUBLISH, site, scope) in capability.claims.reads


def _left_out_note(site: str, capability: Capability, hidden: str) -> str:
    """Say what the token does not let a search or list include."""
    notes = {UNPUBLISHED_SCOPE: hidden, PARTS_SCOPE: _NO_PARTS}
    return " ".join(note for scope, note in notes.items() if not _may_read(capability, site, scope)).strip()


def _how_to_edit(post: Mapping[str, Any]) -> str:
    if post.get("cannot_edit"):
        return "An edit will be refused, for the reason in `cannot_edit`."
    if part_kind(post["post_id"]) == MEDIA:
        return _HOW_TO_EDIT_ALT
    if kind := part_kind(post["post_id"]):
        fields = ", ".join(f"`{name}`" for name in writable_fields(kind))
        return _HOW_TO_EDIT_PART.format(name=PART_NAMES[kind], fields=fields)
    status = str(post["status"])
    return _HOW_TO_EDIT + _NOT_PUBLIC * (status != "publish") + _SCHEDULED * (status == "future")


def _bare_address(url: str) -> str:
    """Return an address without its scheme, `www.` and placeholders, and with one final slash."""
    return url.lower().split("://")[-1].removeprefix("www.").partition("{")[0].rstrip("/") + "/"


def _visible_post_fields(done: CompletedRead) -> CompletedRead:
    """Leave out the fields of a post that only the planner needs, and empty ones."""
    if done.intent != GrantAction.PUBLISH or BASE_VERSION not in done.result:
        return done
    kept = {
        name: value for name, value in done.result.items() if name not in _INTERNAL and (value or name == "content")
    }
    kept |= done.result.get(AS_PRINTED, {})
    if "footnotes" in kept:
        kept["footnotes"] = [note["content"] for note in parse_footnotes(kept["footnotes"])]
    # A proposed title or excerpt is plain text, so a copied "&amp;" would be shown to readers as written.
    return replace(done, result=kept | {name: unescape(kept[name]) for name in ("title", "excerpt") if name in kept})


def _own_draft_id(tenant: str, agent: str, site: str, reference: str, conn: Connection) -> str | None:
    """Return the ID of the agent's only draft with the slug that a slug, URL or title stands for."""
    from execution.articles.text.slugs import slugify

    last_segment = unquote(reference).strip("/ ").rpartition("/")[2].lower()
    slug = slugify(reference) if " " in last_segment else quote(last_segment).lower()
    workflows = registry.workflows_with_slug(conn, tenant, site, slug) if slug else ()
    known = (load_object_history(conn, tenant, each).previous for each in workflows)
    articles = [_load_article(conn, tenant, site, each.plan["article_id"]) for each in known if each.slug == slug]
    own = [each.post_id for each in articles if each.draft_of == agent]
    return own[0] if len(own) == 1 else None


def _owning_article(tenant: str, site: str, post_id: str, conn: Connection) -> _KnownArticle:
    """Return the article that owns a post, or a free article ID for a post that Remit has never written."""
    from execution.articles.text.slugs import slugify

    for workflow in registry.workflows_with_post(conn, tenant, site, post_id):
        previous = load_object_history(conn, tenant, workflow).previous
        if previous.post_id == post_id:
            return _load_article(conn, tenant, site, previous.plan["article_id"])
    kind = part_kind(post_id)
    name = f"{kind}-{slugify(re.split('[:/]', post_id)[-1])[:40].rstrip('-')}" if kind else f"post-{post_id}"
    names = (name + f"-{number}" * (number > 1) for number in count(1))
    articles = (_load_article(conn, tenant, site, name) for name in names)
    return next(each for each in articles if each.post_id == post_id or each.next_version == 1)


def _load_article(conn: Connection, tenant: str, site: str, article_id: str) -> _KnownArticle:
    workflow = workflow_id(tenant, ARTICLE, site, article_id)
    history, standing = load_object_history(conn, tenant, workflow), load_object_state(conn, tenant, workflow)
    previous, last = history.previous, registry.find(conn, standing.root_id) if standing else None
    waiting = [
        root for root in history.unfinished if not (root.ending or (last and root.command_id == last.command_id))
    ]
    current = waiting[-1] if waiting else last
    revised = current is not None and _was_revised(conn, current.command_id)
    plan = _plan_of(current) if current else {}
    whole = "content_sha256" in plan and not plan.get("edit") and (bool(waiting) or not revised)
    post_id = previous.post_id
    if not post_id:
        named = (_plan_of(root).get("post_id") for root in registry.workflow_roots(conn, tenant, workflow))
        post_id = next(filter(None, named), None)
    return _KnownArticle(
        article_id=article_id,
        next_version=next_version(conn, tenant, workflow),
        post_id=post_id,
        written_version=previous.external_version if whole else None,
        pending=bool(waiting),
        draft_revised=bool(waiting) and revised,
        draft_of=last.principal if last and not previous.live and _is_by_drafter(conn, last) else None,
    )


def _was_revised(conn: Connection, command_id: str) -> bool:
    """Whether the command's latest approval request includes an editor's changes to its draft."""
    revision = latest_revision(registry.load_saga(conn, command_id))
    return bool(revision) and not is_upkeep_only(revision)


def _plan_of(root: Command) -> dict[str, Any]:
    return dict(json.loads(root.params)["plan"])


def _is_by_drafter(conn: Connection, last: Command) -> bool:
    """Whether the command's agent has made a draft of the article, with this command or another."""

    def made_draft(root: Command) -> bool:
        return root.principal == last.principal and root.state is State.SUCCESS and _makes_draft(_plan_of(root))

    return made_draft(last) or any(map(made_draft, registry.workflow_roots(conn, last.tenant, last.workflow_id)))


def _makes_draft(plan: Mapping[str, Any]) -> bool:
    """Whether the agent wrote the draft or unpublished the post. Editing someone's draft does not make it its own."""
    return bool(plan.get("by_agent")) or (plan.get("status") == "draft" and not plan.get("edit"))

"""Lets an agent find the values for its next call: what its token allows, its commands, and an object's next version.

Everything is filtered by the token. Titles and proposed arguments go only to the agent that proposed them, so that one
agent's text cannot become another's instructions.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final
from urllib.parse import unquote, urlsplit

from capabilities.details import AuthorizationDetail, GrantAction
from capabilities.resources import QueryScope
from capabilities.scope import query_scopes
from capabilities.token import Capability
from execution.core.command import Command
from execution.core.identity import workflow_id
from execution.core.states import ApprovalState
from execution.intents.planning import object_ids
from execution.proposal import CommandView
from execution.store.commands.registry import PAGE_MAX, PageCursor, RootFilter
from execution.store.commands.search_query import TextQuery
from execution.views.search import search_words, searchable_text
from server.configuration.settings import Settings
from server.gateway.arguments import QueryCommandStatus
from server.gateway.errors import GatewayRefused, standard_refusal
from server.gateway.gateway import Gateway, ObjectVersions, granted_objects, may_see_command, with_choices
from server.gateway.offers import ProposeTool
from server.gateway.request import target_of
from server.gateway.results import (
    CommandLine,
    CommandList,
    Edit,
    SiteInfo,
    ToolLimits,
    command_list,
    command_list_entry,
    format_time,
)
from server.gateway.texts.tool_texts import QUERY

PAGE: Final = 10
SCANNED_PAGES_MAX: Final = 10


@dataclass(frozen=True, slots=True)
class CommandDiscovery:
    """Runs the queries of an authorized caller. Without `settings`, there are no console links or site details."""

    gateway: Gateway
    offers: Sequence[ProposeTool]
    settings: Settings | None

    def console_url(self, view: CommandView) -> str | None:
        """Return the page on which a person must act. Opening it requires a login."""
        if self.settings is None:
            return None
        if view.reviews:
            return self.settings.console.link("reviews", view.reviews[0].review_id)
        if view.waiting_step and view.state == "AWAITING_APPROVAL":
            return self.settings.console.link("approvals", view.waiting_step)
        if view.waiting_undo:
            return self.settings.console.link("approvals", view.waiting_undo)
        if view.group and view.group.paused_at and view.state == "AWAITING_APPROVAL":
            return self.settings.console.link("approvals", view.group.paused_at)
        pending = view.approval.state == ApprovalState.PENDING and view.ending is None and not view.done
        return self.settings.console.link("approvals", view.command_id) if pending else None

    async def commands(self, query: QueryCommandStatus, capability: Capability) -> CommandList:
        """List one page of commands. The first detailed page also says what the token allows."""
        roots, complete = await self._find_matching(query, capability)
        views, detailed = await self.load_status_views(roots[:PAGE]), query.detail == "detailed"
        if not (detailed or query.unfinished or query.search):
            return command_list(views, more=len(roots) > PAGE, agent=capability.claims.sub)
        found = CommandList(
            commands=[self.summarize_command(view, capability) for view in views],
            cursor=views[-1].command_id if len(roots) > PAGE else None,
            truncated=None if complete else "older commands were not searched; look them up by article_id or object_id",
        )
        if not detailed or query.cursor:
            return found
        allowed = self.gateway.allowed_names(capability)
        details = [detail for detail in capability.claims.details if detail.intent in self.gateway.places]
        limits = [await self._tool_limits(detail, capability) for detail in details]
        sites = list(self._site_infos(allowed.get("site", ())))
        return found.model_copy(update={"allowed": allowed, "limits": limits or None, "sites": sites or None})

    async def load_status_views(self, roots: Sequence[Command]) -> list[CommandView]:
        """Load the status of each command."""
        return [view for root in roots if (view := await self.gateway.statuses.view_for_agent(root.command_id, root))]

    def summarize_command(self, view: CommandView, capability: Capability) -> CommandLine:
        """Describe a command so that a person can recognize it and act on it."""
        more = {
            "title": (view.short_title if view.shown_kind else view.title[:200]) or None
            if view.principal == capability.claims.sub
            else None,
            "request_id": view.request_id if view.principal == capability.claims.sub else None,
            "waiting_for": view.waiting_for and view.waiting_for.what,
            "console_url": self.console_url(view),
        }
        return command_list_entry(view).model_copy(update=more)

    async def _find_matching(self, query: QueryCommandStatus, capability: Capability) -> tuple[list[Command], bool]:
        """Return more than a page of matches if there are that many, and whether the scan stayed within its limit."""
        claims, after = capability.claims, None
        principal = None if QueryScope() in query_scopes(claims.details) else claims.sub
        wanted = RootFilter(tenant=claims.tenant, principal=principal, site=query.site, unfinished=query.unfinished)
        words = _words_of(query.search or "")
        if words:
            wanted = replace(wanted, text=TextQuery(words=words, agent=claims.sub))
        if query.cursor and not query.cursor.isdecimal():
            last = await self.gateway.statuses.view(query.cursor)
            if last is None or not may_see_command(capability, last):
                raise GatewayRefused(
                    standard_refusal("invalid_argument", field="cursor", fix="Unknown `cursor`. Remove it.")
                )
            after = PageCursor(created_at_ms=last.created_at_ms, command_id=last.command_id)
        found: list[Command] = []
        for size in (PAGE + 1, *[PAGE_MAX] * SCANNED_PAGES_MAX):
            roots, after = await self.gateway.records.roots(wanted, size, after)
            found += [
                root
                for root in roots
                if may_see_command(capability, root)
                and _matches_search(root, words, claims.sub)
                and (query.search or not (root.is_terminal and root.role.is_in_plan))  # a plan stands for its calls
            ]
            if len(found) > PAGE or after is None:
                return found, True
        return found, False

    async def _tool_limits(self, detail: AuthorizationDetail, capability: Capability) -> ToolLimits:
        latest_s = max(detail.constraints.effect_not_after_s or 0, detail.constraints.schedule_not_after_s or 0)
        return ToolLimits(
            tool=detail.intent.action,
            objects=[resource.partition("/")[2] for resource in detail.resources],
            proposals_left=await self.gateway.records.uses_left(capability.claims, detail.limits.max_uses),
            max_open_commands=detail.limits.max_open_commands,
            max_content_bytes=detail.limits.max_bytes,
            authorized_until=format_time(latest_s * 1000 or None),
            may_repeat=detail.constraints.repeat,
        )

    def _site_infos(self, names: Sequence[str]) -> Iterator[SiteInfo]:
        for name, site in self.settings.site.items() if self.settings else ():
            if name in names:
                requires = [field for field, required in site.require if required]
                host = urlsplit(site.public_url or site.url).hostname or ""
                yield SiteInfo(
                    site=name,
                    host=host,
                    timezone=site.timezone or None,
                    requires=requires,
                    post_types=list(site.post_types) or None,
                    custom_fields=list(site.custom_fields) or None,
                )

    async def newest_of_objects(self, query: QueryCommandStatus, capability: Capability) -> list[Command]:
        """Return the newest visible command of each object with the requested ID. Raises GatewayRefused if none."""
        given, tenant = query.article_id or query.object_id or "", capability.claims.tenant
        found, free, places = [], [], []
        for intent in (GrantAction.PUBLISH,) if query.article_id else self.gateway.places:
            target = target_of(intent.action)
            for place in self.gateway.places.get(intent, ()):
                granted = set(granted_objects(capability, target, place))
                places += [place] if granted else []
                for name in object_ids(given) if query.site in (None, place) else ():
                    workflow = workflow_id(tenant, target.kind, place, name)
                    versions = await self.gateway.records.versions(tenant, workflow, newest_only=True)
                    if not all(may_see_command(capability, root) for root in versions.roots):
                        versions = await self.gateway.records.versions(tenant, workflow)
                    found += [root for root in versions.roots if may_see_command(capability, root)][-1:]
                    free += [versions.next] if granted & {"*", name} else []  # a proposal would reveal it too
        if found:
            return found
        fix = "This token can see no command for that ID. Use `search` to find an object or a post by its title."
        missing = replace(standard_refusal("command_not_found", fix=fix), next_version=max(free, default=None))
        if query.site is not None and query.site not in places:
            missing = with_choices(replace(missing, field="site"), sorted(set(places))).refusal
        raise await self.gateway.refuse(missing, capability, QUERY.name, "command")

    async def of_request(self, request_id: str, capability: Capability) -> list[CommandView]:
        """Return the caller's own commands with this request ID, newest first. Raises GatewayRefused if none."""
        roots = await self.gateway.records.of_request(capability.claims, request_id)
        views = await self.load_status_views([root for root in roots if may_see_command(capability, root)])
        if views:
            return views
        fix = "This token can see no command of yours with that `request_id`. It is safe to propose it with that ID."
        missing = standard_refusal("command_not_found", field="request_id", fix=fix)
        raise await self.gateway.refuse(missing, capability, QUERY.name, "command")

    async def fields_for_revising(
        self, view: CommandView, query: QueryCommandStatus, capability: Capability
    ) -> dict[str, object]:
        """Return the status fields that an agent needs to change the command's object."""
        versions = await self.gateway.records.versions(
            view.tenant, view.workflow_id, newest_only=not query.for_edit, including=view.command_id
        )
        offer = next((each for each in self.offers if target_of(each.text.name).kind == view.object_kind), None)
        if offer is None or not offer.revised_by or (offer.revised_by == "revision" and versions.landed):
            return {"edit": Edit(note="A new version cannot change this object.") if query.for_edit else None}
        edit = None
        if query.for_edit:
            base = _version_to_edit(offer, view, versions, query)
            is_current = base.command_id == versions.landed or not (base.is_terminal or base.ending)
            if offer.editing.is_removal(versions.roots[0]) or not (is_current or base is versions.roots[-1]):
                # The choice may depend on the versions that were left out.
                versions = await self.gateway.records.versions(view.tenant, view.workflow_id)
                base = _version_to_edit(offer, view, versions, query)
            edit = await self._suggested_edit_call(offer, base, versions, capability)
        return {"next_version": versions.next, "edit": edit}

    async def _suggested_edit_call(
        self, offer: ProposeTool, base: Command, versions: ObjectVersions, capability: Capability
    ) -> Edit:
        target = target_of(offer.text.name)
        if not {"*", base.object_id} & set(granted_objects(capability, target, base.site)):
            return Edit(note="The token does not allow proposals for this object.")
        if base.principal != capability.claims.sub or not may_see_command(capability, base):
            return Edit(note="This token cannot read the current version. Ask the user for its complete values.")
        if obstacle := offer.editing.obstacle(base):
            return Edit(note=obstacle)
        arguments = await self.gateway.records.arguments(base.command_id)
        if arguments is None:
            return Edit(note="The values were erased or archived. Ask the user for them.")
        arguments |= {target.site_argument: base.site, offer.revised_by: versions.next}
        note = f"The values of version {base.object_version}. Make your change and send all of them to `tool`."
        arguments, missing = await offer.editing.complete(
            arguments, base, landed=base.command_id == versions.landed, read_text=self.gateway.records.text
        )
        return Edit(note=f"{note} {missing}".rstrip(), tool=offer.text.name, arguments=arguments)


def _version_to_edit(
    offer: ProposeTool, view: CommandView, versions: ObjectVersions, query: QueryCommandStatus
) -> Command:
    """Choose the version to edit: the pending or published one, unless the caller named a later, failed command."""
    named = view.command_id if query.command_id or query.idempotency_key else None
    writes = [root for root in versions.roots if not offer.editing.is_removal(root)] or versions.roots
    proposals = [root for root in writes if root.command_type == writes[0].command_type]
    current = [
        root
        for root in proposals
        if root.command_id in (versions.landed, named) or not (root.is_terminal or root.ending)
    ]
    return (current or proposals)[-1]


def _words_of(search: str) -> list[str]:
    """Split a search into words. A URL stands for its last path segment."""
    if "://" in search:
        path = search.partition("#")[0].partition("?")[0].rstrip("/")
        search = unquote(path.rpartition("/")[2]).removesuffix(".html")
    return search_words(search)


def _matches_search(root: Command, words: Sequence[str], agent: str) -> bool:
    """Whether every word occurs in the object's ID, title or slug."""
    if not words:
        return True
    text = searchable_text(root.object_id, root.params if root.principal == agent else "")
    return all(word in text or word in root.object_id for word in words)

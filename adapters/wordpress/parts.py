"""`execution.articles.ports.site_parts.SiteParts` over the REST API."""

import asyncio
import json
import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from functools import partial
from html import escape, unescape
from typing import Any, Final

from _remit.error_codes import ErrorCode
from adapters.http.responses import Reply, UnreadableResponse
from adapters.http.system import HttpSystem
from adapters.wordpress.posts import digest_parts, parse_response_json
from adapters.wordpress.read_cache import Keep
from adapters.wordpress.refusals import UPDATE_PART, classify_refusal
from adapters.wordpress.rest import API, NOT_OFFERED, PER_PAGE, WordPressReader
from adapters.wordpress.save_filter import NO_MARKUP, POST_TEXTS, TERM_DESCRIPTION, removed_by_account, removed_markup
from adapters.wordpress.term_lookup import TermLookup
from adapters.wordpress.text_fields import escape_for_sanitizer, plain_text
from execution.articles.ports.live_post import LivePost
from execution.articles.ports.post_fields import field_hash
from execution.articles.ports.site_parts import (
    ALTERED,
    CUSTOMIZED,
    MEDIA,
    PART_NAMES,
    TERM_KINDS,
    part_kind,
    writable_fields,
)
from execution.articles.text.visible_text import DELIMITER
from execution.core.events import canonical
from execution.core.kinds import STAMPS
from execution.core.outcomes import CannotTell, FailureClass, Landed, Receipt, Unprepared, WriteOutcome
from execution.core.request import Prepared
from execution.text.html_tokens import HtmlTag, tokenize_with_source

Row = dict[str, Any]
LISTED_MAX: Final = 500
_SHOWN: Final = "shown parts"
_THEME: Final = "edit_theme_options"
_CLASSIC: Final = ("widget", "menu-item")
_KEY: Final = re.compile(r"[\w-][\w.-]*+(?:/[\w-][\w.-]*+)?(?://[\w%-]++)?")
_LINK: Final = re.compile(r'<a href="(?P<url>[^"]*+)">(?P<title>.*)</a>', re.DOTALL)
_WIDGET_TEXT: Final = {"block": "content", "custom_html": "content", "text": "text"}
_LOST_FROM_ALT: Final = re.compile(r"[<\\]|%[0-9a-fA-F]{2}")
"""What WordPress removes or encodes when it saves an alt text."""
_STORED_ALT: Final = 'The alt text has "{}", which an undo could not write back. The user must change it in WordPress.'
_STORED_DESCRIPTION: Final = (
    "WordPress filters the description whenever a {kind} is saved, and would remove {removed} from it. The user must "
    "make this change in WordPress."
)
_FORMER_ARCHIVE: Final = (
    "Its present address will redirect to the new one, with its pages and feed, as will those of any subcategories. "
    "Links in content stay as they are."
)
_NEEDS_UNFILTERED: Final = (
    "WordPress would remove {removed} from the {field}, because Remit's account lacks unfiltered_html. The user can "
    "grant that, or make the change in WordPress."
)


@dataclass(frozen=True, slots=True)
class _Kind:
    """`context` is the one in which an Editor gets the raw text. `capability` is what editing needs."""

    route: str
    context: str
    capability: str


_KINDS: Final = {
    "pattern": _Kind("blocks", "view", "edit_others_posts"),
    "template-part": _Kind("template-parts", "edit", _THEME),
    "template": _Kind("templates", "edit", _THEME),
    "navigation": _Kind("navigation", "embed", _THEME),
    "widget": _Kind("widgets", "edit", _THEME),
    "menu-item": _Kind("menu-items", "edit", _THEME),
    "category": _Kind("categories", "view", "manage_categories"),
    "tag": _Kind("tags", "view", "manage_categories"),
    "site": _Kind("settings", "view", "manage_options"),
    MEDIA: _Kind("media", "edit", "upload_files"),
}


@dataclass(frozen=True, slots=True)
class WordPressParts:
    """`home` is the site's public URL."""

    system: HttpSystem
    reader: WordPressReader
    home: str

    async def read(self, part_id: str) -> LivePost | CannotTell | None:
        kind, granted = part_kind(part_id), await self._capabilities()
        if isinstance(granted, CannotTell):
            return granted
        row = await self._row(part_id)
        return self._part(kind, row, granted) if isinstance(row, dict) else row

    async def find(self, reference: str) -> LivePost | CannotTell | None:
        """Like `read`, but a term can also be named by its name, and a template by its slug alone."""
        kind, key = part_kind(reference), reference.partition(":")[2].strip()
        if kind in TERM_KINDS and not key.isdecimal():
            terms = await TermLookup(self.reader.list_objects, _KINDS[kind].route).find((key,))
            return terms if isinstance(terms, CannotTell) else await self.read(f"{kind}:{terms[0].term_id or 0}")
        if kind.startswith("template") and "//" not in key:
            rows = await self._rows(kind)
            if isinstance(rows, CannotTell):
                return rows
            key = next((row["id"] for row in rows if row.get("slug") == key.lower()), "")
        return await self.read(f"{kind}:{key}") if key else None

    def recently_shown(self) -> tuple[list[LivePost], bool] | None:
        """Return a recent result of `shown`, if there is one."""
        recent: tuple[list[LivePost], bool] | None = self.reader.cache.get(Keep.FOR_SITE, _SHOWN)
        return recent

    async def shown(self) -> tuple[list[LivePost], bool] | CannotTell:
        """Return the parts that the site can show, except tags and media, and whether it could list them all."""
        self.reader.cache.forget_site_value(_SHOWN)
        return await self.reader.cache.get_or_read(Keep.FOR_SITE, _SHOWN, self._read_shown)

    async def _read_shown(self) -> tuple[list[LivePost], bool] | CannotTell:
        granted = await self._capabilities()
        if isinstance(granted, CannotTell):
            return granted
        kinds = [kind for kind in _KINDS if kind not in ("tag", MEDIA, *_CLASSIC)]
        listed = dict(zip(kinds, await asyncio.gather(*map(self._rows, kinds)), strict=True))
        is_classic = not listed["template-part"]
        # A block theme has no place for widgets, and listing them would make WordPress deactivate them.
        for kind in _CLASSIC if is_classic and _THEME in granted else ():
            listed[kind] = await self._rows(kind)
        parts = []
        for kind, rows in listed.items():
            if isinstance(rows, CannotTell):
                return rows
            parts += [part for row in rows if isinstance(part := self._part(kind, row, granted), LivePost)]
        templates = "".join(part.content for part in parts if part.post_type.startswith("template"))
        unused = [
            part
            for part in parts
            if part.post_type == "template-part" and part.caution and f'"{part.slug}"' not in templates
        ]
        return [part for part in parts if part not in unused], not is_classic or _THEME in granted

    async def obstacle(self, part: LivePost, values: Mapping[str, str]) -> str | CannotTell:
        if part.post_type in TERM_KINDS:
            return await self._term_obstacle(part, values)
        content = values.get("content", part.content)
        if part.post_type == MEDIA and (altered := _LOST_FROM_ALT.search(content)):
            return f'Alt text is plain text, in which WordPress does not keep "{altered[0]}". Reword it.'
        if part.post_type == "menu-item" and bool(_LINK.fullmatch(content)) != bool(_LINK.fullmatch(part.content)):
            return "A menu item that is one link must stay one, and any other has only a label."
        if part.post_type == "site":
            removed = removed_markup(values.get("title", "") + values.get("content", ""), NO_MARKUP)
            return f"The site's title and tagline are plain text. Remove {removed}." if removed else ""
        lost = await self.unsavable(replace(part, title=values.get("title", part.title), content=content))
        if isinstance(lost, CannotTell):
            return lost
        return " ".join(_NEEDS_UNFILTERED.format(removed=removed, field=name) for name, removed in lost.items())

    async def unsavable(self, part: LivePost) -> dict[str, str] | CannotTell:
        """Name the markup in each text that this account could not write."""
        if part.post_type in (*TERM_KINDS, "site", MEDIA):  # their filters apply to every account
            return {}
        if part.post_type == "menu-item":  # its label is stored as a title
            link = _LINK.fullmatch(part.content)
            label = link["title"] if link else part.content
            return await removed_by_account(self.reader, {"content": label}, {"content": POST_TEXTS["title"]})
        texts = {name: getattr(part, name) for name in writable_fields(part.post_type)}
        return await removed_by_account(self.reader, texts)

    async def write(self, part_id: str, values: Mapping[str, str]) -> Prepared:
        kind, body = part_kind(part_id), dict[str, Any](values)
        row = await self._row(part_id)
        before = self._part(kind, row, frozenset()) if isinstance(row, dict) else row
        if not isinstance(row, dict) or not isinstance(before, LivePost):
            raise Unprepared(FailureClass.TRANSIENT, before.code if isinstance(before, CannotTell) else ErrorCode.GONE)
        if kind in (*TERM_KINDS, "site"):
            names = {"title": "title" if kind == "site" else "name", "content": "description", "slug": "slug"}
            body = {names[name]: value for name, value in values.items()}
            if "%" in body.get("name", ""):
                body["name"] = escape_for_sanitizer(unescape(body["name"]))
        elif kind == MEDIA:
            body = {"alt_text": values["content"]}
        elif kind == "menu-item":
            link = _LINK.fullmatch(values["content"])
            body = {"url": unescape(link["url"]), "title": link["title"]} if link else {"title": values["content"]}
        elif kind == "widget":  # WordPress replaces all of a widget's settings
            body = {"instance": {"raw": row["instance"]["raw"] | {_WIDGET_TEXT[row["id_base"]]: values["content"]}}}
        untouched = self.stamps({name: getattr(before, name) for name in writable_fields(kind) if name not in values})
        judge = partial(self._classify_response, part_id, untouched)
        return self.system.write("POST", _path(part_id), canonical(body).encode(), judge=judge)

    def stamps(self, values: Mapping[str, str]) -> dict[str, str]:
        spelling: dict[str, Callable[[str], str]] = {"title": plain_text, "content": _one_spelling, "slug": str}
        return {name: field_hash(name, spelling[name](value)) for name, value in values.items()}

    def receipt(self, part: LivePost) -> Receipt:
        stamps = self.stamps({name: getattr(part, name) for name in writable_fields(part.post_type)})
        data = {"status": "publish", "slug": part.slug, "raw_hash": part.raw_hash, STAMPS: canonical(stamps)}
        return Receipt(resource_id=part.post_id, version=part.version, reference=part.url, data=data)

    def _classify_response(self, part_id: str, untouched: Mapping[str, str], reply: Reply) -> WriteOutcome:
        self.reader.cache.forget_site_value(_SHOWN)
        if reply.status != 200:
            return classify_refusal(reply, UPDATE_PART)
        row = parse_response_json(reply.body)
        part = self._part(part_kind(part_id), row, frozenset()) if isinstance(row, dict) else None
        if not isinstance(part, LivePost) or part.post_id != part_id:
            raise UnreadableResponse
        receipt = self.receipt(part)
        stored = self.stamps({name: getattr(part, name) for name in untouched})
        altered = ",".join(name for name in untouched if stored[name] != untouched[name])
        return Landed(receipt=replace(receipt, data={**receipt.data, ALTERED: altered}))

    async def _term_obstacle(self, part: LivePost, values: Mapping[str, str]) -> str | CannotTell:
        """WordPress lets two terms have one name, after which no proposal could tell them apart."""
        if removed := removed_markup(values.get("content", ""), TERM_DESCRIPTION):
            return f"WordPress keeps only text, links and emphasis in a description. Remove {removed}."
        route, key = _KINDS[part.post_type].route, part.post_id.partition(":")[2]
        for name, query in (("title", "search"), ("slug", "slug")):
            wanted = plain_text(values.get(name, ""))
            rows = (
                await self.reader.list_objects(route, {query: wanted.partition("&")[0], "context": "view"})
                if wanted
                else []
            )
            if isinstance(rows, CannotTell):
                return rows
            for row in (each for each in rows if isinstance(each, dict) and str(each.get("id")) != key):
                same_name = (
                    plain_text(str(row.get("name"))).lower() == wanted.lower() and row.get("parent", 0) == part.parent
                )
                if name == "slug" or same_name:
                    return f"Another {part.post_type} already has this {name}. Choose a different one."
        return ""

    async def _capabilities(self) -> frozenset[str] | CannotTell:
        account = await self.reader.account()
        granted = account.get("capabilities") if isinstance(account, dict) else None
        if not isinstance(granted, dict):
            return account if isinstance(account, CannotTell) else CannotTell(code=ErrorCode.UNREADABLE_ANSWER)
        return frozenset(name for name, held in granted.items() if held is True)

    async def _row(self, part_id: str) -> Row | CannotTell | None:
        """The site's title is public in the API's index, while its settings need an administrator."""
        kind, key = part_kind(part_id), part_id.partition(":")[2]
        if not _KEY.fullmatch(key) or not key.isascii():
            return None
        if kind == "site":
            row = await self.reader.document("/wp-json/", {"_fields": "name,description"})
        else:
            row = await self.reader.document(_path(part_id), {"context": _KINDS[kind].context})
        if isinstance(row, CannotTell):
            return None if row.code in NOT_OFFERED else row
        return row if isinstance(row, dict) else CannotTell(code=ErrorCode.UNREADABLE_ANSWER)

    async def _rows(self, kind: str) -> list[Row] | CannotTell:
        if kind == "site":
            row = await self._row("site:title")
            return [row] if isinstance(row, dict) else row or []
        found: list[Row] = []
        for page in range(1, LISTED_MAX // PER_PAGE + 1):
            rows = await self.reader.list_objects(
                _KINDS[kind].route, {"context": _KINDS[kind].context, "page": str(page)}
            )
            if isinstance(rows, CannotTell):
                return found if rows.code in (*NOT_OFFERED, ErrorCode.HTTP_400) else rows  # 400: past the last page
            found += [row for row in rows if isinstance(row, dict)]
            if len(rows) < PER_PAGE or kind in ("template", "template-part", "widget"):  # these are not paged
                break
        return found

    def _part(self, kind: str, row: Row, granted: frozenset[str]) -> LivePost | CannotTell | None:
        try:
            texts = _texts(kind, row)
        except AttributeError, KeyError, TypeError:
            return CannotTell(code=ErrorCode.UNREADABLE_ANSWER)
        if texts is None:
            return None
        title, content = map(str, texts)
        slug, needed = str(row.get("slug") or kind), _KINDS[kind].capability
        digest = digest_parts(title, content, slug)
        part = LivePost(
            post_id=f"{kind}:{'title' if kind == 'site' else row.get('id')}",
            post_type=kind,
            status="publish",
            slug=slug,
            url=str(row.get("link")) if kind in TERM_KINDS else self.home,
            title=title,
            content=content,
            excerpt="",
            version=digest,
            raw_hash=digest,
            parent=row.get("parent", 0) if kind == "category" else 0,
            caution=_caution(row),
        )
        if kind == MEDIA:
            part = _with_file(part, row)
        role = "an Editor" if kind in ("pattern", MEDIA, *TERM_KINDS) else "an Administrator"
        missing = (
            f"Remit's WordPress account cannot edit this {PART_NAMES[kind]}: it lacks {needed}, which {role} has. "
            "The user can grant that, or make the change in WordPress."
        )
        if needed not in granted:
            return replace(part, cannot_edit=missing)
        if kind in TERM_KINDS and (removed := removed_markup(content, TERM_DESCRIPTION)):
            return replace(part, cannot_edit=_STORED_DESCRIPTION.format(kind=kind, removed=removed))
        return part


def _with_file(part: LivePost, row: Row) -> LivePost:
    """Add a picture's URL, and the post that it is attached to as its parent."""
    lost = _LOST_FROM_ALT.search(part.content)
    cannot_edit = _STORED_ALT.format(lost[0]) if lost else ""
    return replace(part, url=str(row.get("source_url")), parent=row.get("post") or 0, cannot_edit=cannot_edit)


def _path(part_id: str) -> str:
    kind, _, key = part_id.partition(":")
    return f"{API}/{_KINDS[kind].route}" + ("" if kind == "site" else f"/{key}")


def _caution(row: Row) -> str:
    if row.get("source") in ("theme", "plugin"):
        return CUSTOMIZED
    if "?cat=" in str(row.get("link")):
        return "Its address has only its ID, and stays the same."
    return _FORMER_ARCHIVE if row.get("remit_redirects_moves") is True else ""


def _texts(kind: str, row: Row) -> tuple[str, str] | None:
    """Return a part's title and content, or None if readers never get it."""
    if kind in (*TERM_KINDS, "site"):
        return row["name"] if "name" in row else row["title"], row.get("description", "")
    if kind == MEDIA:
        is_picture = row["mime_type"].startswith("image/") and row["status"] == "inherit"
        return (f"Alt text of {row['title']['raw']}", row["alt_text"]) if is_picture else None
    if kind == "widget":
        if row["id_base"] not in _WIDGET_TEXT or row["sidebar"] == "wp_inactive_widgets":
            return None
        return f"Widget in {row['sidebar']}", row["instance"]["raw"].get(_WIDGET_TEXT[row["id_base"]], "")
    if row["status"] != "publish" or row.get("wp_pattern_sync_status") == "unsynced":
        return None
    if kind == "menu-item":
        label = row["title"]["raw"]
        return "Menu item", f'<a href="{escape(row["url"])}">{label}</a>' if row["type"] == "custom" else label
    return None if row["content"].get("protected") else (row["title"]["raw"], row["content"]["raw"])


def _one_spelling(html: str) -> str:
    """WordPress parses and serializes the blocks of a template on every read, and adds notes of its own to them."""
    parts = []
    for piece, source in tokenize_with_source(html):
        block = None if isinstance(piece, str) else DELIMITER.fullmatch(source)
        if block is None:
            parts.append(
                repr((piece.name, piece.ends, piece.attributes)) if isinstance(piece, HtmlTag) else unescape(source)
            )
            continue
        try:
            settings = json.loads(block["settings"] or "{}", object_hook=_without_site_notes)
        except ValueError, RecursionError:
            settings = block["settings"]
        name = block["name"].removeprefix("core/")
        parts.append(f"</{name}>" if block["ends"] else f"<{name} {settings!r}>" + f"</{name}>" * bool(block["void"]))
    return " ".join("".join(parts).split())


def _without_site_notes(settings: dict[str, Any]) -> list[tuple[str, Any]]:
    """PHP cannot tell an empty object from an empty list."""
    return sorted(
        each for each in settings.items() if each[0] not in ("ignoredHookedBlocks", "theme") and each[1] != []
    )

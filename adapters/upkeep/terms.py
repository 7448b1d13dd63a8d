"""The tools that list, create, change, merge and delete categories and tags."""

from collections.abc import Mapping
from typing import Annotated, Any, Final, Literal, Self

from pydantic import BaseModel, Field, StringConstraints, model_validator

from adapters.upkeep import term_previews as previews
from adapters.upkeep.guarded import Describe, GuardedWrite, SiteCall
from adapters.upkeep.redirects import Url
from remit import Read, Write

Kind = Literal["category", "tag"]
Text = Annotated[str, StringConstraints(strip_whitespace=True, min_length=1, max_length=200)]
Reference = Annotated[int, Field(ge=0, lt=2**63)] | Text
Description = Annotated[str, Field(max_length=10_000)]
_REFERENCE: Final = "Its ID, name or slug."


class Listing(BaseModel):
    kind: Kind
    search: str = Field(default="", max_length=200, description="A part of the name or slug.")
    page: int = Field(default=1, ge=1, le=100_000)


class _Fields(BaseModel):
    kind: Kind
    description: Description | None = None
    parent: Reference | None = Field(
        default=None, description="The ID, name or slug of a category that exists already, or 0 for the top level."
    )

    @model_validator(mode="after")
    def _validate_parent(self) -> Self:
        if self.kind == "tag" and self.parent:
            raise ValueError("a tag has no parent")
        return self


class Creation(_Fields):
    name: Text
    slug: Text | None = Field(default=None, description="By default, it is made from the name.")


class TermChange(_Fields):
    term: Reference = Field(description=_REFERENCE)
    name: Text | None = Field(default=None, description="A new name. The URL changes only with `slug` or `parent`.")
    slug: Text | None = None

    @model_validator(mode="after")
    def _require_field(self) -> Self:
        if all(value is None for value in (self.name, self.slug, self.description, self.parent)):
            raise ValueError("give a new name, slug, description or parent")
        return self


class Merge(BaseModel):
    kind: Kind
    term: Reference = Field(description=f"The term that is removed. {_REFERENCE}")
    into: Reference = Field(description=f"The term that stays. {_REFERENCE}")


class Deletion(BaseModel):
    kind: Kind
    term: Reference = Field(description=_REFERENCE)
    redirect_to: Url | None = Field(
        default=None, description="A public page of the site. Without it, the term's archive will not be found."
    )


class TermFacts(BaseModel):
    kind: Kind
    urls: int = Field(description="How many archives move or disappear.")
    posts: int = Field(description="How many posts of any type and status gain or lose a term.")


async def _list_terms(call: SiteCall) -> Mapping[str, Any]:
    return await call.client.read("terms", call.args.model_dump())


def _quoted(reference: int | str) -> str:
    return str(reference) if isinstance(reference, int) else f'"{reference}"'


def _change_title(args: TermChange, settings: Any) -> str:
    given = set(args.model_dump(exclude_none=True, exclude={"kind", "term"}))
    verb = "Move" if given == {"parent"} else "Rename" if given <= {"name", "slug"} else "Change"
    return f"{verb} {args.kind} {_quoted(args.term)} on {settings.site}"


def _merge_title(args: Merge, settings: Any) -> str:
    return f"Merge {args.kind} {_quoted(args.term)} into {_quoted(args.into)} on {settings.site}"


def _options(name: str, describe: Describe, describe_undo: Describe) -> dict[str, Any]:
    functions = GuardedWrite(name, describe=describe, describe_undo=describe_undo).functions()
    return {"name": name, "is_idempotent": True, "facts": TermFacts, "similar": ("kind", "urls", "posts"), **functions}


TOOLS: Final = (
    Read(
        "terms",
        _list_terms,
        summary="List a WordPress site's categories or tags, with their IDs, parents, URLs and numbers of posts.",
        arguments=Listing,
    ),
    Write(
        summary="Create a WordPress category or tag. Other calls can name it only after it has been created.",
        arguments=Creation,
        title=lambda args, settings: f'Create {args.kind} "{args.name}" on {settings.site}',
        **_options("create_term", previews.describe_creation, previews.describe_creation_undo),
    ),
    Write(
        summary=(
            "Rename a WordPress category or tag, or move a category to another parent. "
            "Omitted fields stay, and former URLs redirect."
        ),
        arguments=TermChange,
        title=_change_title,
        **_options("change_term", previews.describe_change, previews.describe_change),
    ),
    Write(
        summary=(
            "Merge a WordPress category or tag into another, which gets its posts, subcategories and menu items. "
            "Its URL redirects there."
        ),
        arguments=Merge,
        title=_merge_title,
        **_options("merge_terms", previews.describe_removal, previews.describe_removal_undo),
    ),
    Write(
        summary=(
            "Delete a WordPress category or tag with its menu items. Its posts stay, and its subcategories move up."
        ),
        arguments=Deletion,
        title=lambda args, settings: f"Delete {args.kind} {_quoted(args.term)} on {settings.site}",
        **_options("delete_term", previews.describe_removal, previews.describe_removal_undo),
    ),
)

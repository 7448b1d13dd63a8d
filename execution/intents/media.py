"""The arguments of an intent that are pictures or HTML. A picture is stored apart, and named by its hash."""

import hashlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from pydantic import BaseModel

from execution.catalog import Plan
from execution.core.calls.attachments import MEDIA
from execution.core.plans.step_copies import PICTURES_MAX, ArgumentLimits
from execution.proposal import IntakeRefused, Proposal
from execution.text.picture_advice import HOW_TO_UPLOAD
from execution.text.picture_sources import stored_sources, with_sources

BY_HASH: Final = "artifact://sha256/"
_ENVELOPE: Final = "arguments"


@dataclass(frozen=True, slots=True, kw_only=True)
class MediaArguments:
    """The names of those arguments. With `is_wrapped`, they are members of the one argument of a wrapped tool.

    illustrated: the HTML whose stored pictures are uploaded. hosts: where the system keeps its pictures.
    uploads: for each of that HTML, the names of the steps that can upload a picture.
    limits: takes a place's settings, and returns what the system accepts.
    """

    pictures: tuple[str, ...]
    html: tuple[str, ...]
    is_wrapped: bool
    illustrated: tuple[str, ...]
    uploads: tuple[list[str], ...]
    hosts: tuple[str, ...]
    limits: Callable[[Any], Mapping[str, ArgumentLimits]]

    def extract_files(self, args: BaseModel) -> tuple[BaseModel, dict[str, bytes]]:
        """Replace each `data:` URL with a reference, and return the files too. Raises IntakeRefused."""
        given = args.model_dump(by_alias=True)
        files = {}
        references = {}
        for name, source in self._given(given, self.pictures).items():
            if source.startswith("data:"):
                content = _decoded_picture(name, source)
                references[name] = BY_HASH + hashlib.sha256(content).hexdigest()
                files[references[name]] = content
        if not files:
            return args, {}
        return type(args).model_validate(self._with_values(given, references)), files

    def with_hashes(self, proposal: Proposal) -> Proposal:
        """Name each picture by its hash, because a stored name can be given to another file. Raises IntakeRefused."""
        references = {
            name: _reference_by_hash(proposal, name, source)
            for name, source in self._given(proposal.arguments, self.pictures).items()
        }
        for name, html in self._given(proposal.arguments, self.illustrated).items():
            references[name] = _html_with_hashes(proposal, name, html)
        return replace(proposal, arguments=self._with_values(proposal.arguments, references))

    def add_to_plan(self, plan: Plan, proposal: Proposal) -> Plan:
        """Name the arguments in the plan, and have the proposal's own files stored."""
        from execution.text.images import image_type

        names = {"pictures": list(self.pictures), "html": list(self.html)}
        # An intent without these keeps the plan that its waiting commands have.
        if self.illustrated:
            names["illustrated"] = list(self.illustrated)
        if self.hosts:
            names["hosts"] = list(self.hosts)
        media_types = {ref: image_type(content) or "" for ref, content in proposal.files.items()}
        return replace(plan, params={**plan.params, MEDIA: names}, artifacts=proposal.files, media_types=media_types)

    def _given(self, arguments: Mapping[str, Any], names: tuple[str, ...]) -> dict[str, str]:
        own = arguments.get(_ENVELOPE, {}) if self.is_wrapped else arguments
        return {name: str(own[name]) for name in names if own.get(name) is not None}

    def _with_values(self, arguments: Mapping[str, Any], values: Mapping[str, str]) -> dict[str, Any]:
        if self.is_wrapped and values:
            return {**arguments, _ENVELOPE: {**arguments[_ENVELOPE], **values}}
        return {**arguments, **values}


def _decoded_picture(name: str, data_url: str) -> bytes:
    from execution.text.images import image_in_data_url

    content = image_in_data_url(data_url)
    if content is None:
        detail = f"The data: URL in `{name}` is not a complete PNG, JPEG, GIF or WebP file in base64. {HOW_TO_UPLOAD}"
        raise IntakeRefused("not_an_image", field=name, detail=detail)
    return content


def _html_with_hashes(proposal: Proposal, name: str, html: str) -> str:
    sources = stored_sources(html)
    if len(sources) > PICTURES_MAX:
        detail = f"`{name}` has {len(sources)} pictures to upload, and the limit is {PICTURES_MAX}."
        raise IntakeRefused("invalid_arguments", field=name, detail=detail)
    return with_sources(html, {source: _reference_by_hash(proposal, name, source) for source in sources})


def _reference_by_hash(proposal: Proposal, name: str, source: str) -> str:
    from execution.text.images import image_type

    if source in proposal.files:
        return source
    if not source.startswith("artifact://"):
        detail = f"`{name}` must be the reference of an uploaded picture, or a data: URL. {HOW_TO_UPLOAD}"
        raise IntakeRefused("not_an_image", field=name, detail=detail)
    stored = proposal.stored.get(source)
    if stored is None:
        raise IntakeRefused("payload_missing", field=name)
    if image_type(stored.head) is None:
        raise IntakeRefused("not_an_image", field=name, detail=f"`{name}` is not a PNG, JPEG, GIF or WebP file.")
    return BY_HASH + stored.sha256

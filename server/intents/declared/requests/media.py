"""Gives a write the pictures that its arguments refer to, and keeps the HTML that a check shows to the approver."""

import base64
from typing import Any

from execution.core.calls.check_fields import PreviewData
from execution.core.plans.step_copies import PICTURES_MAX
from execution.intents.media import BY_HASH
from execution.intents.model import Context
from execution.intents.redaction import mask_secrets, secrets_of
from execution.ports.artifacts import WritableArtifacts
from execution.text.picture_sources import stored_sources, with_sources
from server.intents.declared.expressions import BadValue, Scope, as_text, evaluate, template_references
from server.intents.declared.schema import CallTable, CheckTable, Declaration, StepTable


async def with_files(declaration: Declaration, call: CallTable, ctx: Context[Any, Any], scope: Scope) -> Scope:
    """Replace the reference of each picture that the call uses with its file. Raises Unprepared."""
    used = template_references(call.templates())
    files = {}
    for name in declaration.arguments_of_type("picture"):
        is_used = any(each[:2] in (("args",), ("args", name)) for each in used)
        if is_used and (reference := scope["args"].get(name)):
            assert ctx.artifacts is not None, "the engine gives every context its store"
            files[name] = _as_file(reference, await ctx.artifacts.get(reference))
    return {**scope, "args": {**scope["args"], **files}} if files else scope


def inline_uploads(step: StepTable, scope: Scope) -> dict[str, str]:
    """Return the pictures that a step with `each_picture` uploads, by the name of the saga's step for each."""
    references = stored_sources(str(scope["args"].get(step.each_picture) or ""))
    return dict(zip(upload_names(step), references, strict=False))


def upload_names(step: StepTable) -> list[str]:
    """The first keeps the declared name, so that a check's `until` can name it."""
    return [step.name, *(f"{step.name}_{number}" for number in range(2, PICTURES_MAX + 1))]


async def with_inline_pictures(
    declaration: Declaration, step: StepTable, ctx: Context[Any, Any], scope: Scope
) -> Scope:
    """Give an upload its file, and a later step the HTML with the URLs of the uploads. Raises Unprepared."""
    if step.each_picture:
        assert ctx.artifacts is not None, "the engine gives every context its store"
        reference = inline_uploads(step, scope)[ctx.step]
        return {**scope, "picture": _as_file(reference, await ctx.artifacts.get(reference))}
    arguments = dict(scope["args"])
    for earlier in declaration.steps[: declaration.steps.index(step)]:
        uploads = inline_uploads(earlier, scope)
        urls = {reference: _uploaded_url(ctx, name) for name, reference in uploads.items()}
        if urls:
            arguments[earlier.each_picture] = with_sources(arguments[earlier.each_picture], urls)
    return {**scope, "args": arguments}


def _uploaded_url(ctx: Context[Any, Any], step: str) -> str:
    url = ctx.results[step].url if step in ctx.results else ""
    if not url.startswith(("http://", "https://")):
        raise BadValue("value_missing", f"the step {step} returned no URL, so the text would lack its picture")
    return url


async def stored_article(check: CheckTable, ctx: Context[Any, Any], scope: Scope) -> dict[str, Any]:
    """Store the HTML that a check has read, and return the result field with its hash. Raises BadValue."""
    assert check.html is not None, "only such a check has an article"
    assert isinstance(ctx.artifacts, WritableArtifacts), "a worker's store is writable"
    html = mask_secrets(as_text(evaluate(check.html, scope), check.html), secrets_of(ctx.settings))
    sha256 = await ctx.artifacts.put(html.encode(errors="replace"), media_type="text/html", now_ms=ctx.accepted_at_ms)
    return PreviewData(article_ref=BY_HASH + sha256).stored()


def _as_file(reference: str, content: bytes) -> dict[str, str]:
    """Some systems take a picture's format from the extension of its name."""
    from execution.text.images import EXTENSIONS, image_type

    media_type = image_type(content)
    assert media_type is not None, "admission accepts only pictures"
    filename = f"{reference.removeprefix(BY_HASH)[:16]}.{EXTENSIONS[media_type]}"
    return {"filename": filename, "content_type": media_type, "base64": base64.b64encode(content).decode()}

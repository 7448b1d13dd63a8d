"""Turns a tool call into a proposal, and a proposal into the frozen plan that is approved and run. No I/O."""

import hashlib
import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import lru_cache
from typing import Any, Final

from pydantic import BaseModel, Field, create_model
from pydantic.fields import FieldInfo

from capabilities.identifiers import is_segment
from execution.catalog import Place, Plan, PreviousVersion
from execution.core import nested
from execution.core.calls.member_order import MEMBER_ORDER, describe_order, ordered_json
from execution.core.events import canonical
from execution.core.identity import resource_name
from execution.intents.model import REVISION, Intent, Loop, Saga, Step, repeated_steps, secret_fields
from execution.intents.titles import default_title
from execution.intents.user_code import UserCodeError, catch_user_errors, resolved
from execution.intents.watch import media_of
from execution.proposal import IntakeRefused, Proposal

VERSION_MAX: Final = 2**31 - 1
_HASHED: Final = re.compile(r".*--[0-9a-f]{24}")
_MODELS_KEPT_MAX: Final = 256


def definition_version(intent: Intent) -> int:
    """Return the version stored with commands.

    It covers the step layout, so a command never runs on different steps even if the author forgot to change `version`.
    """
    steps = [[step.name, step.system] for step in intent.all_steps]
    layout: list[object] = [intent.version, steps, intent.effects, [check.name for check in intent.checks]]
    flow = [[step.name, step.for_each, bool(step.run_if)] for step in intent.all_steps if step.for_each or step.run_if]
    if flow:  # other intents keep the version that earlier releases gave them
        layout.append(flow)
    return int(_canonical_json_sha256(layout), 16) % VERSION_MAX + 1


def tool_arguments(intent: Intent) -> type[BaseModel]:
    """Return the author's model, closed to unknown fields and with `revision` unless the object has versions."""
    return _closed_model(intent.arguments, has_versions=bool(intent.object_version))


@lru_cache(maxsize=_MODELS_KEPT_MAX)
def _closed_model(model: type[BaseModel], *, has_versions: bool) -> type[BaseModel]:
    """All tools of connectors and wrapped servers derive the same one."""
    text = "Increase by 1 only to correct a rejected, failed or still unapproved proposal, or when told to."
    revision: dict[str, Any] = {REVISION: (int, Field(default=1, ge=1, le=VERSION_MAX, description=text))}
    added = {} if has_versions else revision
    return create_model(model.__name__, __base__=model, __cls_kwargs__={"extra": "forbid"}, **added)


def object_id(*parts: str) -> str:
    """Spell a business key as one resource segment. Different keys, even by case alone, get different segments."""
    if len(parts) == 1 and is_segment(parts[0]) and not _HASHED.fullmatch(parts[0]):
        return parts[0]
    readable = re.sub(r"[^a-z0-9_]+", "-", "-".join(parts).lower()).strip("-_")[:38]
    return f"{readable or 'key'}--{_canonical_json_sha256(parts)[:24]}"


def _hashed_id(*parts: str) -> str:
    return f"key--{_canonical_json_sha256(parts)[:24]}"


def object_ids(name: str) -> set[str]:
    """Return the IDs that a name may stand for. It is an ID, a key, or the parts of a key joined with slashes."""
    return {name, object_id(name), object_id(*name.split("/")), _hashed_id(name), _hashed_id(*name.split("/"))}


def build_proposal(intent: Intent, place: str, args: BaseModel) -> Proposal:
    """Build the proposal. Defaults are left out, so that adding an optional argument keeps old fingerprints."""
    fields = intent.arguments.model_fields
    files: dict[str, bytes] = {}
    if media := media_of(intent):
        args, files = media.extract_files(args)
    with _refuse_on_user_error(intent):
        given = {name for name, info in fields.items() if getattr(args, name) != _stable_default(info)}
        arguments = _dump_arguments(args, given)
        content = canonical(arguments).encode()
        parts = _key_parts(intent, args)
    if all(part in (None, "") for part in parts) and not intent.is_harmless:
        field = intent.key if isinstance(intent.key, str) else None
        raise IntakeRefused("invalid_arguments", field=field, detail="The argument that identifies it is empty.")
    version = getattr(args, intent.object_version or REVISION, 1)
    if type(version) is not int or not 1 <= version <= VERSION_MAX:
        detail = f"`{intent.object_version}` must be an integer from 1 to {VERSION_MAX}."
        raise IntakeRefused("invalid_arguments", field=intent.object_version, detail=detail)
    stored = _reload_arguments(intent, arguments, original=args)
    texts = [part if isinstance(part, str) else canonical(part) for part in parts]
    plain, hashed, hides_key = object_id(*texts), _hashed_id(*texts), intent.erasable and not intent.plain_key
    if intent.is_harmless:
        # Other values are another request, which must not conflict with this one.
        hashed = _hashed_id(*texts, content.decode())
        plain = intent.name + hashed.removeprefix("key")
    return Proposal(
        intent=f"propose_{intent.name}",
        site=place,
        object_id=hashed if hides_key else plain,
        other_id=plain if hides_key else hashed,
        version=version,
        arguments=arguments,
        content=content,
        files=files,
        content_media_type="application/json",
        member_order=_lost_order(arguments, _dump_arguments(stored, given)),
    )


def _lost_order(proposed: Mapping[str, Any], stored: Mapping[str, Any]) -> dict[str, str]:
    """Return the order of each argument whose members storing it would rearrange."""
    orders = {name: describe_order(value) for name, value in proposed.items()}
    return {name: order for name, order in orders.items() if order != describe_order(stored.get(name))}


def _key_parts(intent: Intent, args: BaseModel) -> list[object]:
    return _argument_values(intent.key, args)


def _argument_values(names: str | tuple[str, ...] | Callable[[Any], str], args: BaseModel) -> list[object]:
    if callable(names):
        return [resolved(names(args))]
    values = args.model_dump(mode="json", by_alias=False)
    return [values[name] for name in ((names,) if isinstance(names, str) else names)]


def _target_id(intent: Intent, place: str, args: BaseModel) -> str | None:
    parts = _argument_values(intent.target or (), args)
    if all(part in (None, "") for part in parts):
        return None
    return f"target--{_canonical_json_sha256([intent.target_kind or intent.name, place, list(map(str, parts))])[:32]}"


def _key_label(intent: Intent, args: BaseModel) -> str:
    """Return the key as it was proposed, for status sentences. Empty unless it looks like an identifier."""
    parts = [str(part) for part in _key_parts(intent, args) if part is not None]
    return "/".join(parts) if all(re.fullmatch(r"[\w.@+#:/-]{1,80}", part) for part in parts) else ""


def plan_intent(
    intent: Intent, places: Mapping[str, Place], proposed: Proposal, sha256: str, previous: PreviousVersion
) -> Plan:
    """Freeze the arguments and the steps that will run. Raises IntakeRefused."""
    if proposed.site not in places:
        raise IntakeRefused("unknown_place", field="place", detail=f"That place is not configured for {intent.name}.")
    repeats = proposed.repeat_of is not None and proposed.version == previous.version
    repeats |= proposed.repeat_of == previous.command_id and proposed.version > previous.version
    if previous.version and not repeats and (not intent.object_version or proposed.version <= previous.version):
        field = intent.object_version or REVISION
        detail = f'"{proposed.object_id}" was already {intent.past} with {field} {previous.version}. Tell the user.'
        raise IntakeRefused("already_done", field=field, actual=previous.version, detail=detail)
    if media := media_of(intent):
        proposed = media.with_hashes(proposed)
    args = _reload_arguments(intent, proposed.arguments)
    steps, sagas = _planned_steps(intent, intent.steps, args, places[proposed.site].settings)
    with _refuse_on_user_error(intent):
        target = _target_id(intent, proposed.site, args)
        params: dict[str, Any] = {
            "intent": intent.name,
            "definition": definition_version(intent),
            "place": proposed.site,
            "object_id": proposed.object_id,
            "key_label": _key_label(intent, args),
            "version": proposed.version,
            "title": _title(intent, args, proposed),
            "arguments": _dump_arguments(args, set(intent.arguments.model_fields)),
            "steps": steps,
            **({nested.PLAN_KEY: sagas} if sagas else {}),
            **({MEMBER_ORDER: dict(proposed.member_order)} if proposed.member_order else {}),
        }
        has_defaults = canonical(params["arguments"]) != canonical(dict(proposed.arguments))
    if has_defaults:
        _reload_arguments(intent, params["arguments"])  # as a worker will
    plan = Plan(params=params, resources=(locked_resource(params),), target=target, erasable=intent.erasable)
    return media.add_to_plan(plan, proposed) if media else plan


def _title(intent: Intent, args: BaseModel, proposed: Proposal) -> str:
    if intent.title is None:
        return default_title(intent.summary, proposed.arguments)
    return str(resolved(intent.title(args)))


def _planned_steps(
    intent: Intent, parts: Sequence[Step | Loop | Saga], args: BaseModel, settings: BaseModel | None
) -> tuple[list[str], list[dict[str, Any]]]:
    """Return the names of the steps that will run, and their nested sagas as `nested.nested_sagas` reads them."""
    steps, sagas = [], []
    for part in parts:
        if not isinstance(part, Loop) and not _is_included(intent, part, args):
            continue
        if isinstance(part, Step) and part.for_each is None:
            steps.append(part.name)
            continue
        if not isinstance(part, Saga):
            from execution.intents.loops import plan_loop  # only intents with a loop load this

            included = [step for step in repeated_steps(part) if step is part or _is_included(intent, step, args)]
            steps += plan_loop(intent, included, args)
            continue
        own, inner = _planned_steps(intent, part.steps, args, settings)
        with _refuse_on_user_error(intent):
            on_failure = resolved(part.on_failure(settings)) if callable(part.on_failure) else part.on_failure
            policy = nested.OnFailure(on_failure)
        steps += own
        sagas += [{"name": part.name, "on_failure": policy.value, "steps": own}, *inner] if own else []
    return steps, sagas


def _is_included(intent: Intent, part: Step | Saga, args: BaseModel) -> bool:
    if part.when is None:
        return True
    with _refuse_on_user_error(intent):
        return bool(resolved(part.when(args)))


def frozen_arguments(intent: Intent, values: Mapping[str, Any]) -> BaseModel | None:
    """Load stored arguments. Returns None if the model rejects or changes them: steps must get what was approved."""
    defaults = {info.alias or name: info.default for name, info in intent.arguments.model_fields.items()}
    given = {name: value for name, value in values.items() if value != defaults.get(name, ...)}
    try:  # pydantic does not validate defaults, so they need not be valid input
        args = intent.arguments.model_validate_json(ordered_json(given), by_name=True)
    except ValueError:
        return None
    if args.model_dump(mode="json", by_alias=True, round_trip=True, fallback=repr) == values:
        return args  # there is no set to sort, and each step of a long list comes here several times
    loaded = _dump_arguments(args, set(intent.arguments.model_fields))
    return args if all(name in loaded and loaded[name] == value for name, value in values.items()) else None


def _reload_arguments(intent: Intent, values: Mapping[str, Any], original: BaseModel | None = None) -> BaseModel:
    with _refuse_on_user_error(intent):
        # Members are sorted as in the journal, so that targets and labels do not depend on their order.
        args = frozen_arguments(intent, json.loads(canonical(dict(values))))
    if args is None or (original is not None and any(getattr(original, name) != value for name, value in args)):
        detail = (
            f"The arguments of {intent.name} change when they are stored as JSON and validated again. Its author must "
            "remove secret or excluded fields from the model, and validators that change a value twice."
        )
        raise IntakeRefused("invalid_arguments", detail=detail)
    return args


def locked_resource(params: Mapping[str, Any]) -> str:
    """Return the resource that the command locks and its token must cover."""
    return resource_name(params["intent"], params["place"], params["object_id"])


def policy_hash(place: Place) -> str:
    """Hash a place's settings, so that an approved command cannot be redirected. Secrets may rotate freely."""
    values = {}
    if place.settings is not None:
        names = set(place.settings.model_fields_set) - set(secret_fields(type(place.settings)))
        values = _dump_arguments(place.settings, names)
    return _canonical_json_sha256([values, place.least.risk.value, place.least.approvals])


def _stable_default(field: FieldInfo) -> object:
    """Other factories may return another value each time, so their values are never left out."""
    is_constant = field.default_factory in (list, dict, set, tuple, None)
    return field.get_default(call_default_factory=True) if is_constant else field.get_default()


def _dump_arguments(model: BaseModel, names: set[str]) -> dict[str, Any]:
    options: dict[str, Any] = {"include": names, "by_alias": True, "round_trip": True, "fallback": repr}
    return dict(_sort_sets(model.model_dump(mode="json", **options), model.model_dump(**options)))


def _sort_sets(dumped: Any, original: object) -> Any:
    """Sets are dumped in an order that differs between processes, which would change fingerprints."""
    if isinstance(dumped, dict) and isinstance(original, dict):
        return dict(zip(dumped, map(_sort_sets, dumped.values(), original.values()), strict=True))
    if isinstance(dumped, list) and isinstance(original, list | tuple):
        return list(map(_sort_sets, dumped, original))
    return sorted(dumped, key=canonical) if isinstance(original, set | frozenset) else dumped


def _canonical_json_sha256(value: object) -> str:
    return hashlib.sha256(canonical(value).encode()).hexdigest()


@contextmanager
def _refuse_on_user_error(intent: Intent) -> Iterator[None]:
    try:
        with catch_user_errors(f"planning {intent.name}"):
            yield
    except UserCodeError:
        detail = f"{intent.name} could not process these arguments. An operator can find the cause in Remit's log."
        raise IntakeRefused("invalid_arguments", detail=detail) from None

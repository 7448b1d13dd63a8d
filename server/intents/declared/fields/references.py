"""Recognizes an object by its ID or name. A write often takes one of those where a read returns the whole object."""

import re
from collections.abc import Mapping, Sequence
from typing import Any, Final

NUMBER_KEYS: Final = ("number", "iid", "index")
ID_KEYS: Final = ("id", "uuid", "uid", "gid", "pk", "accountid", *NUMBER_KEYS, "key", "identifier")
HANDLE_KEYS: Final = ("login", "username", "name", "key", "slug", "title", "displayname", "email", "emailaddress")
TYPE_KEYS: Final = ("type", "kind", "resourcetype", "typename")
_TITLE_KEYS: Final = ("title", "summary", "subject", "login", "username", "name", "displayname", "label", "email")
_UUID: Final = re.compile(r"(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")
_OPAQUE_ID: Final = re.compile(r"\d+|(?=.*\d)[\w:-]{16,}")
_SHORT_ID: Final = re.compile(r"(?=.*\d)[\w:-]+|[A-Z]{6,}")
_ID_PREFIX: Final = re.compile(r"^[A-Za-z]+(?:[_:-]|(?=\d+$))")
_URL: Final = re.compile(r"(https?:/)?/[^/]+/.")


def plain_name(name: str) -> str:
    """Return the spelling that `dueDate`, `due_date` and `Due date` share."""
    return re.sub(r"[\W_]", "", name.casefold())


def snake_case(name: str) -> str:
    return re.sub(r"(?<=[a-z0-9])(?=[A-Z])|[- ]", "_", name).lower()


def is_empty(value: Any) -> bool:
    return value in (None, "", [], {})


def is_opaque_id(value: Any) -> bool:
    """Whether it is an ID such as a UUID, which no other object gets."""
    return not str(value).isdecimal() and _OPAQUE_ID.fullmatch(str(value)) is not None


def as_list(value: Any) -> list[Any]:
    if isinstance(value, list):
        return value
    return [] if is_empty(value) else [value]


def values_at(item: Any, keys: Sequence[str]) -> list[Any]:
    """Return the texts and whole numbers that an object has under these plain names, in their order."""
    if not isinstance(item, dict):
        return []
    members = {plain_name(name): value for name, value in item.items() if type(value) in (str, int) and value != ""}
    return [members[key] for key in keys if key in members]


def _is_uuid(value: Any) -> bool:
    return isinstance(value, str) and _UUID.fullmatch(value) is not None


def ids_of(item: Any) -> dict[str, Any]:
    """Return an object's IDs by their plain names. A UUID under any other name may be its own too."""
    ids = {key: found[0] for key in ID_KEYS if (found := values_at(item, [key]))}
    members = item.items() if isinstance(item, dict) else ()
    return ids | {name: value for name, value in members if _is_uuid(value) and plain_name(name) not in ids}


def identity_of(item: Any) -> Any:
    """Return an object's ID or else its name, or None if it has neither."""
    return next(iter(values_at(item, (*ID_KEYS, *HANDLE_KEYS))), None)


def title_of(item: Any) -> str:
    return str(next(iter(values_at(item, _TITLE_KEYS)), ""))


def value_shaped_like(item: Mapping[str, Any], sample: Any) -> str | None:
    """Return the object's URL or short ID if the sample has that shape, as `PX4T9QA` and `/users/7` do."""
    if not isinstance(sample, str) or sample.isdecimal():
        return None
    if _URL.match(sample):
        folder = sample.rstrip("/").rpartition("/")[0]
        texts = (each for each in item.values() if isinstance(each, str))
        return next((each for each in texts if each.rstrip("/").rpartition("/")[0] == folder), None)
    if not _SHORT_ID.fullmatch(sample):
        return None
    for each in values_at(item, ID_KEYS):
        if isinstance(each, str) and _SHORT_ID.fullmatch(each) and not each.isdecimal():
            has_same_prefix = _ID_PREFIX.match(each) and _ID_PREFIX.findall(each) == _ID_PREFIX.findall(sample)
            if has_same_prefix or len(each) == len(sample):
                return each
    return None


def handle_like(item: Mapping[str, Any], sample: Any, argument: str) -> Any:
    """Return what the argument would take for this object, judging by a sample of its values. None if unknown."""
    if isinstance(sample, dict):
        return {name: item[name] for name in sample} if sample.keys() <= item.keys() else None
    suffix = snake_case(argument).rpartition("_")[2].removesuffix("s")
    if suffix in (*ID_KEYS, *HANDLE_KEYS) and values_at(item, [suffix]):
        found = values_at(item, [suffix])
    elif isinstance(sample, int):
        # An object can have a global ID and a much smaller number within its project.
        numbers = [int(each) for each in values_at(item, ID_KEYS) if re.fullmatch(r"[0-9]{1,20}", str(each))]
        found = sorted(numbers, key=lambda each: abs(len(str(each)) - len(str(sample))))
    elif _OPAQUE_ID.fullmatch(str(sample)):
        found = values_at(item, ID_KEYS)
    else:
        found = values_at(item, ("email", "emailaddress")) if "@" in str(sample) else []
        found += values_at(item, (*HANDLE_KEYS, *ID_KEYS))
    if not found:
        return None
    return str(found[0]) if isinstance(sample, str) else found[0]

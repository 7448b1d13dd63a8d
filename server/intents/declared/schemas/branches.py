"""Chooses the error to report for a value that fits no branch of a `oneOf` or an `anyOf`.

A value shows which branch it means by its type, and by a member such as `action` that each branch fixes. What the other
branches say against it would lead an agent to send another kind of call.
"""

from collections import deque
from collections.abc import Iterator
from functools import partial
from typing import Any, NamedTuple

from jsonschema import ValidationError
from jsonschema.exceptions import best_match

type _Branch = list[ValidationError]
"""The errors of one branch."""


class _Distance(NamedTuple):
    """The signs that a value does not mean a branch, the strongest first."""

    wrong_types: int
    wrong_constants: int
    wrong_choices: int


def clearest_error(error: ValidationError) -> ValidationError:
    """Return the error within the branch that the value has chosen, or the library's guess if it has chosen none."""
    branches = list(_branches(error))
    if not branches:
        return error
    depth = len(error.absolute_path)
    on_value = [each for branch in branches for each in branch if len(each.absolute_path) == depth]
    distance = partial(_distance, depth=depth, on_value=on_value)
    of_its_type = [branch for branch in branches if not distance(branch).wrong_types]
    if not of_its_type:
        return _library_guess(error)
    if shared := _shared_error(of_its_type):
        return clearest_error(shared)
    if len(branches) > 1 and not any(any(distance(branch)) for branch in branches):
        return _library_guess(error)
    chosen = min(of_its_type, key=lambda branch: (distance(branch), _count_at(branch, depth), len(branch)))
    return clearest_error(chosen[0])


def _branches(error: ValidationError) -> Iterator[_Branch]:
    """Yield the branches, with those of a nested `oneOf` or `anyOf` about the same value in its place."""
    by_position: dict[object, _Branch] = {}
    for each in error.context or ():
        by_position.setdefault(next(iter(each.relative_schema_path), None), []).append(each)
    for branch in by_position.values():
        nested = next((each for each in branch if each.context and not each.relative_path), None)
        if nested is None:
            yield branch
        else:
            others = [each for each in branch if each is not nested]
            yield from ([*others, *inner] for inner in _branches(nested))


def _distance(branch: _Branch, depth: int, on_value: list[ValidationError]) -> _Distance:
    """`on_value` has the errors of all branches about the value as a whole, whose path has this `depth`."""
    wrong_types = [each for each in branch if each.validator in ("type", None)]  # None is the schema `false`
    choices = [each for each in branch if len(_allowed_values(each)) > 1]
    return _Distance(
        wrong_types=_count_at(wrong_types, depth),
        wrong_constants=sum(len(_allowed_values(each)) == 1 for each in branch),
        wrong_choices=sum(_may_select_branch(each, depth, on_value) for each in choices),
    )


def _count_at(errors: list[ValidationError], depth: int) -> int:
    return sum(len(each.absolute_path) == depth for each in errors)


def _may_select_branch(choice: ValidationError, depth: int, on_value: list[ValidationError]) -> bool:
    """A member that another branch does not know is an ordinary option, and its wrong value is the fault to report."""
    if len(choice.absolute_path) == depth:
        return True
    schemas: list[Any] = [each.schema for each in on_value if each.validator in ("required", "additionalProperties")]
    return all(choice.absolute_path[depth] in schema.get("properties", {}) for schema in schemas)


def _shared_error(branches: list[_Branch]) -> ValidationError | None:
    """Return a fault that several branches all find, such as a missing or unknown `action`."""
    first, *others = branches
    if not others:
        return None
    for error in first:
        at_its_path = [[each for each in branch if each.absolute_path == error.absolute_path] for branch in branches]
        if all(any(each.message == error.message for each in errors) for errors in at_its_path):
            return error
        if all(any(map(_allowed_values, errors)) for errors in at_its_path):
            return _unknown_choice([each for errors in at_its_path for each in errors])
    return None


def _unknown_choice(errors: list[ValidationError]) -> ValidationError:
    """Merge errors about one member into one that lists the values of all branches."""
    allowed = dict.fromkeys(repr(value) for error in errors for value in _allowed_values(error))
    instance = errors[0].instance
    message = f"{instance!r} is not one of [{', '.join(allowed)}]"
    return ValidationError(message, path=deque(errors[0].absolute_path), instance=instance)


def _allowed_values(error: Any) -> list[Any]:
    if error.validator == "const":
        return [error.validator_value]
    return list(error.validator_value) if error.validator == "enum" else []


def _library_guess(error: ValidationError) -> ValidationError:
    guess: ValidationError = best_match([error])
    return guess

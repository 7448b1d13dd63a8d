"""Keep the numbers of an ordered list, which CommonMark replaces by counting from the first."""

from collections.abc import Iterator, Sequence
from itertools import pairwise

from markdown_it.token import Token


def keep_numbers(tokens: Sequence[Token]) -> list[str]:
    """Keep numbers that only rise or only fall. Return those of each list that is renumbered against its source."""
    renumbered = []
    for items in _ordered_lists(tokens):
        numbers = [int(item.info) for item in items]
        steps = {later - earlier for earlier, later in pairwise(numbers)}
        asks_to_count = steps == {0} and numbers[0] <= 1
        if steps <= {1} or asks_to_count:
            continue
        if min(steps) > 0 or max(steps) < 0:
            for item, number in zip(items, numbers, strict=True):
                item.attrs["value"] = number
        else:
            renumbered.append(" ".join(item.info + item.markup for item in items))
    return renumbered


def _ordered_lists(tokens: Sequence[Token]) -> Iterator[list[Token]]:
    open_lists: list[list[Token]] = []
    for token in tokens:
        if token.type == "ordered_list_open":
            open_lists.append([])
        elif token.type == "ordered_list_close":
            yield open_lists.pop()
        elif token.type == "list_item_open" and token.info:
            open_lists[-1].append(token)

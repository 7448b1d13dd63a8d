"""Texts and documents of a given size. Each run gets the same ones."""

import random

_SYLLABLES = ("ka", "lo", "mi", "ren", "tu", "vas", "e", "on", "shi", "dor", "pa", "gu")


def words(count, seed=0):
    """A few words are frequent and most are rare, as in prose."""
    chosen = random.Random(seed)
    return ["".join(chosen.choices(_SYLLABLES, k=chosen.choice((1, 1, 2, 3, 4)))) for _ in range(count)]


def sentences(count, seed=0):
    found = words(10 * count, seed)
    return [" ".join(found[start : start + 10]).capitalize() + "." for start in range(0, len(found), 10)]


def paragraphs(count, seed=0):
    found = sentences(5 * count, seed)
    return [" ".join(found[start : start + 5]) for start in range(0, len(found), 5)]


def edited(parts, every):
    """Replace the first word of every so many parts."""
    return [part if index % every else f"Now {part.partition(' ')[2]}" for index, part in enumerate(parts)]


def bits(count, seed=0):
    return random.Random(seed).choices((0, 1), k=count)


def records(count, seed=0):
    return [{"id": index, "name": name, "is_open": index % 3 == 0} for index, name in enumerate(words(count, seed))]


def nested(depth, innermost):
    value = innermost
    for level in range(depth):
        value = {"level": level, "label": "A level of the tree", "inner": value}
    return value

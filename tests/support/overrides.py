"""Lets a test replace the options that a helper passes by default. Remit itself refuses two values for most of them."""

_REPLACEABLE = "--agent --amount --count --each --open --out --owner --per --since --total --until --uses"


def last_values(*words):
    """Return a command's words with only the last occurrence of each replaceable option."""
    kept = list(words)
    for option in _REPLACEABLE.split():
        while kept.count(option) > 1:
            first = kept.index(option)
            del kept[first : first + 2]
    return kept

"""Sizes in bytes, as people read them."""

from pydantic import ByteSize


def format_size(size_bytes: int, *, decimal: bool = False) -> str:
    """Return a size such as `25 MiB` or `1.5 GiB`. With `decimal`, the units are powers of 1,000, as in `4 GB`."""
    return ByteSize(size_bytes).human_readable(decimal, separator=" ").replace(".0 ", " ")

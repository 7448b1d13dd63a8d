"""How a proposal names the read that it is based on."""

from typing import Final

BASE_PREFIX: Final = "read-"
"""A result whose `base_version` member has this prefix can be named as the base of a proposal."""

"""Names of reads that the gateway needs without loading the code that runs them."""

from typing import Final

BASE_PREFIX: Final = "read-"
"""A result whose `base_version` member has this prefix can be named as the base of a proposal."""
GET_POST: Final = "get_post"
LIST: Final = "list"

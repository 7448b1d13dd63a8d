"""The functions of MySQL and MariaDB whose effect reaches other sessions, although the transaction is read-only.

No catalog that the reader can see describes built-in or loadable functions, and a call of one needs no grant.
"""

import re
from typing import Final

from adapters.database.statement.administration import about_effects
from adapters.database.statement.text import Fragment
from remit import Rejected

WITH_EFFECTS: Final = (
    r"get_lock|service_get_(read|write)_locks|version_tokens_lock_\w+|sys_(exec|eval)|spider_\w*direct_sql"
)


def require_no_effects(text: Fragment) -> None:
    """Raises Rejected if a read calls such a function."""
    for name in sorted(text.calls):
        if re.fullmatch(WITH_EFFECTS, name):
            raise Rejected("unsafe_function", about_effects(name))

"""The error codes for what a site's host or plugins put in Remit's way, and what to do about each."""

from typing import Final

from _remit.error_codes import ErrorCode

FIREWALL: Final = ErrorCode.FIREWALL_BLOCKED
CHALLENGE: Final = ErrorCode.BOT_CHALLENGE
MAINTENANCE: Final = "site_maintenance"
HOST_BUSY: Final = "host_busy"
CACHED: Final = ErrorCode.CACHED_RESPONSE
METHOD_BLOCKED: Final = ErrorCode.METHOD_BLOCKED
USERS_BLOCKED: Final = ErrorCode.USERS_ROUTE_BLOCKED
UNSTORABLE: Final = "unstorable_characters"

HOST_OUTAGES: Final = {
    CHALLENGE: "behind a bot challenge",
    MAINTENANCE: "in maintenance mode",
    HOST_BUSY: "at its host's resource limit",
    CACHED: "behind a cache that stores its API",
}
"""The obstacles that a command waits out, each described as it follows "the site is"."""

HOST_ADVICE: Final = {
    FIREWALL: "A firewall or security plugin refused the request. Code samples, SQL and file paths often trigger one. "
    "Ask the host to find the rule in its log, and to exempt Remit's requests to /wp-json/ from it.",
    CHALLENGE: "A bot challenge, which only a browser can pass, responded instead of WordPress. Ask the host or CDN to "
    "exempt /wp-json/ or Remit's IP address from it.",
    MAINTENANCE: "WordPress is in maintenance mode, which usually ends within minutes. If it lasts, turn off the "
    "maintenance plugin or delete the site's .maintenance file.",
    HOST_BUSY: "The host allows no more simultaneous requests (HTTP 508). If that happens often, lower `concurrent` "
    "for the site in remit.toml.",
    CACHED: "A cache responded instead of WordPress, so Remit cannot see the site's current state. Ask the host or CDN "
    "to exclude /wp-json/ and ?rest_route= from caching.",
    METHOD_BLOCKED: "The host blocks DELETE requests. Remit sends them as POST with WordPress's method override.",
    USERS_BLOCKED: "A security plugin or firewall blocks /wp/v2/users, where Remit reads its account's permissions and "
    "the authors. Allow that route for logged-in users. The setting is often called user enumeration.",
    UNSTORABLE: "The site's database refused a text with an emoji or another 4-byte character, probably because its "
    "tables use utf8mb3. Remove those characters, or ask the host to convert the tables to utf8mb4.",
}

"""How an agent hands over a picture that does not fit in a tool call."""

from typing import Final

UPLOAD_PATH: Final = "/uploads"
HOW_TO_UPLOAD: Final = (
    f"To hand over a picture of up to 25 MiB, POST the file as the raw body to {UPLOAD_PATH} on this server, with your "
    "Bearer token, and use the `reference` that it returns. If you cannot make HTTP requests, use a URL on one of the "
    "site's image_hosts, or ask the user to upload it on the console's Pictures page."
)

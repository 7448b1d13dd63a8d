"""`python -m server.simulation.demo.naive PORT_FILE < article.json`: a publishing tool without Remit, for comparison.

It posts the article and emails the team. It keeps no state, so it treats a timeout as a failure and starts over on the
next call.
"""

import base64
import json
import sys
from email.message import EmailMessage
from http.client import HTTPConnection
from pathlib import Path
from smtplib import SMTP
from typing import Any, Final

LOGIN: Final = "editor1"
ANSWER_MAX_S: Final = 2.0


def publish(ports: Any, title: str, content: str) -> str:
    """Publish a post and return its URL. Raises OSError, including on timeout."""
    password = ports["accounts"][LOGIN]
    headers = {"Authorization": "Basic " + base64.b64encode(f"{LOGIN}:{password}".encode()).decode()}
    post = {"status": "publish", "title": title, "content": content}
    connection = HTTPConnection("127.0.0.1", ports["http_port"], timeout=ANSWER_MAX_S)
    connection.request("POST", "/wp-json/wp/v2/posts", json.dumps(post), headers)
    answer = connection.getresponse()
    if answer.status != 201:
        raise ConnectionError(f"WordPress returned HTTP {answer.status}")
    return str(json.loads(answer.read())["link"])


def notify(ports: Any, title: str, link: str) -> None:
    """Email the team."""
    message = EmailMessage()
    message["From"], message["To"], message["Subject"] = "tool@remit.invalid", "team@remit.invalid", title
    message.set_content(f"Published: {link}")
    with SMTP("127.0.0.1", ports["smtp_port"], timeout=ANSWER_MAX_S) as relay:
        relay.send_message(message)


def main(port_file: Path) -> None:
    """Publish the article from stdin and send the notification."""
    ports, article = json.loads(port_file.read_bytes()), json.load(sys.stdin)
    try:
        link = publish(ports, article["title"], article["content"])
        notify(ports, article["title"], link)
    except OSError as error:
        sys.exit(f"failed: {error}")


if __name__ == "__main__":
    main(Path(sys.argv[1]))

"""Receives Remit's webhook, and keeps each request's outcomes in outcomes.db, once each and in order.

pip install standardwebhooks
python receiver.py
"""

import sqlite3
from http.server import BaseHTTPRequestHandler, HTTPServer
from os import environ

from standardwebhooks import Webhook, WebhookVerificationError

database = sqlite3.connect("outcomes.db", isolation_level=None)
database.execute(
    "CREATE TABLE IF NOT EXISTS outcomes"
    " (event_id PRIMARY KEY, request_id, command_id, outcome, comment, undoes, occurred_at_ms)"
)


def store(event_id: str, event: dict) -> bool:
    """Return False for a duplicate, and for a delayed event that a later one of its request has overtaken."""
    later = database.execute(
        "SELECT 1 FROM outcomes"
        " WHERE (request_id = :request_id OR command_id = :command_id) AND occurred_at_ms > :occurred_at_ms",
        event,
    )
    if later.fetchone():
        return False
    inserted = database.execute(
        "INSERT OR IGNORE INTO outcomes"
        " VALUES (:event_id, :request_id, :command_id, :outcome, :comment, :undoes, :occurred_at_ms)",
        {**event, "event_id": event_id},
    )
    return inserted.rowcount == 1


class Receiver(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        try:
            event = Webhook(environ["REMIT_WEBHOOK_SECRET"]).verify(body, dict(self.headers))["data"]
        except WebhookVerificationError:
            self.send_error(401)
            return
        # Store it before responding: Remit sends an event, with the same ID, until it is accepted.
        if store(self.headers["webhook-id"], event):
            words = [event["request_id"] or event["command_id"], event["outcome"], event["comment"] or event["url"]]
            if event["undoes"]:
                words.append(f"(undo of {event['undoes']})")
            print(*filter(None, words), flush=True)
        self.send_response(204)
        self.end_headers()

    def log_request(self, *_: object) -> None:
        """Log only errors."""


HTTPServer(("127.0.0.1", int(environ.get("PORT", 9000))), Receiver).serve_forever()

"""`remit connect`, which passes a stdio client's calls to an HTTP gateway."""

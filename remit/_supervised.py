"""Runs a `remit` command as a child of `remit up`. It stops when stdin closes, so it cannot outlive a killed parent."""

from _remit.platform import terminate_at_end_of_input
from remit.__main__ import main

if __name__ == "__main__":
    terminate_at_end_of_input()
    main()

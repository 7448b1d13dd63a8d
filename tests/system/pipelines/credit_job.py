"""`python credit_job.py FIRST STOP STEP CUSTOMERS`: credits a customer for each ticket, without waiting for any.

It prints each ticket that Remit has, and stops at the first error. It has no code for conflicts or recovery.
"""

import sys
from os import environ

import httpx
from ticket_job import signed_in


def main(first, stop, step, customers):
    with httpx.Client(timeout=120) as http:
        call = signed_in(http, environ)
        for number in range(first, stop, step):
            # A customer's tickets come in runs of two, so that they meet also between two bots.
            sql = f"UPDATE customer SET credit = credit + {number + 1} WHERE id = {number // 2 % customers}"
            change = {"title": "Give credit", "statements": [{"sql": sql, "rows": 1}]}
            result = call("propose_shop_sql", {"arguments": change, "request_id": f"T-{number:04}", "wait_seconds": 0})
            assert "state" in result, result
            print("ticket", number, result["command_id"], flush=True)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))

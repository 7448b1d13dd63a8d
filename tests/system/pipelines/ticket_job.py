"""`python ticket_job.py TICKETS RUN`: a pipeline that remembers nothing, and words its SQL differently in each run.

It prints each ticket that Remit has, and stops at the first error. It uses none of Remit's code.
"""

import sys
from os import environ

import httpx


def is_voucher(number):
    """These tickets all have the same SQL."""
    return number % 5 == 0


def proposal(number, run=0):
    sql = f"UPDATE customer SET credit = credit + 5 WHERE id = {number}"
    if is_voucher(number):
        sql = "INSERT INTO voucher (amount) VALUES (5)"
    change = {"title": "Give credit", "statements": [{"sql": sql.replace(" ", " " * (run + 1), 1), "rows": 1}]}
    return {"arguments": change, "request_id": f"T-{number:04}", "reason": f"Run {run}", "wait_seconds": 0}


def signed_in(http, variables):
    """Return a function that calls a tool."""
    login = (variables["REMIT_CLIENT_ID"], variables["REMIT_CLIENT_SECRET"])
    token = http.post(variables["REMIT_TOKEN_URL"], data={"grant_type": "client_credentials"}, auth=login).json()
    headers = {"Authorization": f"Bearer {token['access_token']}", "Accept": "application/json, text/event-stream"}

    def call(tool, arguments):
        message = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": tool, "arguments": arguments}}
        response = http.post(variables["REMIT_URL"], json=message, headers=headers).raise_for_status()
        return response.json()["result"]["structuredContent"]

    return call


def main(tickets, run):
    with httpx.Client(timeout=120) as http:
        call = signed_in(http, environ)
        for number in range(tickets):
            result = call("propose_shop_sql", proposal(number, run))
            assert "command_id" in result, result  # the refusal of a reworded retry names the ticket's command
            print("ticket", number, result["command_id"], flush=True)


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))

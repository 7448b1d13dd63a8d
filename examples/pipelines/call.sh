#!/bin/sh
# Calls one tool with curl and jq, and prints its result. A refusal exits with 1.
#
# ./call.sh query_command_status '{"request_id": "T-1001"}'
#
# A job sets REMIT_SESSION to a new value in each run, so that Remit can tell its reads from those of other copies.
set -eu

# Credentials go to curl on its input, where other users of the machine cannot read them.
signed_in=$(printf 'user = "%s:%s"' "$REMIT_CLIENT_ID" "$REMIT_CLIENT_SECRET" |
  curl -sS --config - -d grant_type=client_credentials "$REMIT_TOKEN_URL")
token=$(printf %s "$signed_in" | jq -r '.access_token // halt_error(1)')

request=$(jq -n --arg name "$1" --argjson arguments "$2" --arg session "${REMIT_SESSION:-}" \
  '{jsonrpc: "2.0", id: 1, method: "tools/call", params: {$name, $arguments}}
  | if $session == "" then . else .params._meta = {"remit/session": $session} end')
response=$(printf 'Authorization: Bearer %s' "$token" |
  curl -sS -H @- -H 'Accept: application/json, text/event-stream' --json "$request" "$REMIT_URL")

printf %s "$response" | jq '.result.structuredContent // .'
printf %s "$response" | jq -e '.result and (.result.isError | not)' >/dev/null

#!/usr/bin/env bash
# Installs, once, into a cache folder, what other people connect with: Python MCP clients, each in an
# environment of its own, agent frameworks, the Inspector, the conformance suite and five agent
# programs. All pinned by their locks.
# Idempotent. Needs Python's venv, npm, and a package index; nothing of it is part of the product.
set -euo pipefail

here=$(cd "$(dirname "$0")/clients" && pwd)
if [ "$(id -u)" = 0 ]; then cache=/var/cache/remit; else cache=${XDG_CACHE_HOME:-$HOME/.cache}/remit; fi
cache=$cache/clients

# Where tests/testbeds/clients.py looks. `installed` is written last, so that a folder that has it is whole.
node_packages() { # FOLDER_OF_THE_LOCK NAME
  local from=$1 into=$cache/$2
  if cmp -s "$from/package-lock.json" "$into/installed"; then return; fi
  rm -rf "$into"
  mkdir -p "$into"
  cp "$from/package.json" "$from/package-lock.json" "$into"
  # Not `npm ci`: it refuses a lock without an optional package for another system that no index has.
  npm install --prefix "$into" --no-save --ignore-scripts --no-audit --no-fund --no-update-notifier --loglevel=error >&2
  cp "$from/package-lock.json" "$into/installed"
}

# Their install scripts would run them outside the isolation, so the programs are linked here.
agent_programs() {
  node_packages "$here/../agents" agents
  local bin=$cache/agents/bin
  mkdir -p "$bin"
  ln -sf ../node_modules/@anthropic-ai/claude-code-linux-x64/claude ../node_modules/.bin/{codex,gemini} \
    ../node_modules/opencode-linux-x64-baseline/bin/opencode "$bin"
  ln -sf ../node_modules/@opencode/cli-linux-x64-baseline/bin/opencode "$bin/opencode2"
}

for lock in "$here"/*.lock; do
  "$here/../locked_environment.sh" "$lock" "$cache/$(basename "$lock" .lock)" --only-binary=:all:
done
node_packages "$here" node
node_packages "$here/vercel" vercel
agent_programs
echo "services: MCP clients present in $cache"

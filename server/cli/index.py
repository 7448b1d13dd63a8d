"""The index of top-level commands, which lets `remit` list them all and import only the one that runs."""

from typing import Final, NamedTuple


class CommandIndexEntry(NamedTuple):
    """The module of `server.cli` whose `register` adds a command, and the first sentence of the command's help."""

    module: str
    summary: str


SECTIONS: Final = {
    "Get started": {
        "demo": CommandIndexEntry("setup.demo", "Watch a command survive a worker crash."),
        "init": CommandIndexEntry("setup.setup", "Create a Remit home for your WordPress site or the sandbox."),
        "wrap": CommandIndexEntry("wrap.wrap", "Put an MCP server, API, database or cluster behind Remit."),
        "unwrap": CommandIndexEntry("wrap.unwrap", "Remove wrapped servers, and restore the clients' entries."),
        "up": CommandIndexEntry("run.up", "Start Remit and connect your agent to it."),
        "join": CommandIndexEntry("setup.join", "Connect your MCP client to your team's server."),
        "service": CommandIndexEntry("run.service", "Start Remit automatically when you log in."),
        "serve": CommandIndexEntry("run.processes", "Run the MCP gateway and a worker."),
        "token": CommandIndexEntry("access.token", "Issue, list and inspect agent tokens."),
        "console": CommandIndexEntry("run.processes", "Run the web console for approvals and reviews."),
        "login": CommandIndexEntry("run.processes", "Print a single-use link that logs you in to the console."),
        "call": CommandIndexEntry("run.call", "Call a tool as an agent would, without an MCP client."),
        "give": CommandIndexEntry("journal.give", "Hand a CSV or XLSX file to an agent."),
        "completion": CommandIndexEntry("completion", "Print a shell completion script."),
    },
    "Inspect": {
        "ls": CommandIndexEntry("history.status", "List pending approvals, open problems and recent commands."),
        "status": CommandIndexEntry("history.status", "Show a command's state and steps."),
        "why": CommandIndexEntry("history.status", "Explain a command's state and what to do next."),
        "watch": CommandIndexEntry("history.watch", "Follow a command until it ends or needs a person."),
        "journal": CommandIndexEntry("history.status", "Show a command's event history."),
        "history": CommandIndexEntry("history.history", "Find who changed a row or a file, or sum up a period."),
        "reads": CommandIndexEntry("history.reads", "List what agents have read from your systems."),
        "download": CommandIndexEntry("history.download", "Save a CSV file that an agent has exported."),
        "approvals": CommandIndexEntry("history.approvals", "List or export who approved or rejected what."),
        "acts": CommandIndexEntry("history.acts", "List people's actions and check their signatures."),
        "preview": CommandIndexEntry("previews.plan", "Preview a command's steps without running them."),
        "card": CommandIndexEntry("previews.plan", "Describe a workflow's steps, guarantees and time limits."),
    },
    "Approve and repair": {
        "approve": CommandIndexEntry("approvals.approve", "Show a proposal and approve it."),
        "reject": CommandIndexEntry("approvals.approve", "Reject a proposal and roll back any completed steps."),
        "request-changes": CommandIndexEntry("approvals.approve", "Send a proposal back to its agent with a comment."),
        "unapprove": CommandIndexEntry("approvals.approve", "Withdraw an approval."),
        "review": CommandIndexEntry("repair.review", "Resolve problems that need a person's ruling."),
        "reports": CommandIndexEntry("repair.inbox", "Record or list reports such as a missing post or a bounce."),
        "freeze": CommandIndexEntry("access.freeze", "Pause all writes, or those of one site, system or tenant."),
        "hold": CommandIndexEntry("access.freeze", "Pause a command before its next write."),
        "resume": CommandIndexEntry("access.freeze", "Resume a command that is on hold."),
        "cancel": CommandIndexEntry("approvals.approve", "Cancel and undo a command before its point of no return."),
        "withdraw": CommandIndexEntry("repair.repeat_withdraw", "Unpublish an article, after approval."),
        "undo": CommandIndexEntry("repair.undo", "Reverse a finished command or plan, after approval."),
        "repeat": CommandIndexEntry("repair.repeat_withdraw", "Run a finished command again as a new command."),
    },
    "Manage access": {
        "people": CommandIndexEntry("people.people", "Invite people, and manage their roles and passkeys."),
        "bot": CommandIndexEntry("people.bot", "Add and manage bots, such as CI jobs and pipelines."),
        "webhook": CommandIndexEntry("people.webhook", "Post the outcomes of an agent's commands to a URL."),
        "sso": CommandIndexEntry("people.sso", "Let people sign in through an OpenID Connect provider."),
        "access": CommandIndexEntry("access.decisions", "Manage what agents may read and propose."),
        "rule": CommandIndexEntry("approvals.rule", "Manage rules that approve within limits."),
        "reauthorize": CommandIndexEntry("access.revoke", "Renew a command's expired authorization."),
        "revoke": CommandIndexEntry("access.revoke", "Revoke a token, decision, agent, client, key or tenant."),
        "reinstate": CommandIndexEntry("access.revoke", "Lift a revocation."),
        "keys": CommandIndexEntry("access.keys", "Manage token signing keys and create operator keys."),
    },
    "Operate": {
        "worker": CommandIndexEntry("run.processes", "Run a worker that executes accepted commands."),
        "workers": CommandIndexEntry("run.workers", "List the running workers on all hosts."),
        "connect": CommandIndexEntry("run.processes", "Connect a stdio MCP client to an HTTP gateway."),
        "issuer": CommandIndexEntry("run.processes", "Run the OAuth token endpoint for registered clients."),
        "router": CommandIndexEntry(
            "run.shared_server.router", "Serve the gateway, sign-in and the console on one port."
        ),
        "sandbox": CommandIndexEntry("run.processes", "Run fake WordPress, mail and other services for testing."),
        "doctor": CommandIndexEntry("setup.doctor", "Check the clock, disk, keys, journal and external systems."),
        "notify": CommandIndexEntry("setup.notify", "Test notification lists."),
        "audit": CommandIndexEntry("setup.doctor", "Compare the journal with the external systems."),
        "verify": CommandIndexEntry("journal.proofs", "Check the journal for damage or tampering."),
        "checkpoint": CommandIndexEntry("journal.checkpoint", "Sign a journal checkpoint, or create and check proofs."),
        "archive": CommandIndexEntry("journal.archive", "Archive or restore old commands."),
        "clock": CommandIndexEntry("setup.doctor", "Compare the system time with the journal's latest time."),
        "artifact": CommandIndexEntry("journal.artifact", "Store, read or erase article text and images."),
        "export-home": CommandIndexEntry("backup.export_home", "Copy the files that one role needs on another host."),
    },
    "Upgrade and move": {
        "backup": CommandIndexEntry("backup.backup", "Write the home and journal to one checked file."),
        "restore": CommandIndexEntry("backup.backup", "Check a backup and make a home from it."),
        "upgrade": CommandIndexEntry("setup.setup", "Check whether it is safe to upgrade to this release."),
        "migrate": CommandIndexEntry("setup.setup", "Migrate the database to this release's schema."),
        "move-to-postgresql": CommandIndexEntry("backup.move", "Move the journal from SQLite to PostgreSQL."),
        "move-site": CommandIndexEntry("repair.move_site", "Follow a WordPress site to its new URL."),
        "confirm-move": CommandIndexEntry("backup.move", "Resume work after moving the home or its database."),
        "version": CommandIndexEntry("version", "Show the version and install path."),
    },
    "Extend": {
        "sign-in": CommandIndexEntry("wrap.sign_in", "Sign in to a hosted MCP server again."),
        "intent": CommandIndexEntry("wrap.intent", "Create, validate and test your own intents."),
    },
    "Test the engine": {
        "simulate": CommandIndexEntry("journal.proofs", "Test the engine against simulated crashes and outages."),
        "prove": CommandIndexEntry("journal.proofs", "Model-check the protocol that prevents duplicate writes."),
    },
}
_EVERYDAY: Final = {
    "Get started": ("init", "wrap", "bot", "up", "login", "demo"),
    "Approve": ("ls", "approve", "reject", "people"),
    "Look up": ("status", "history"),
    "Act as an agent": ("token", "call"),
    "If something goes wrong": ("undo", "freeze", "doctor"),
}
"""What `remit --help` shows. `remit help --all` shows `SECTIONS`."""
COMMANDS: Final = {name: entry for section in SECTIONS.values() for name, entry in section.items()}

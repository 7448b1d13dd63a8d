"""Fake servers on loopback, with fault injection: WordPress, Cloudflare, GitHub, Healthchecks, webhooks and SMTP.

The demo and a new installation use them, and adapter authors can test against them. They match the real systems in
everything the conformance suites check. Start them as a process with `python -m server.simulation.sandbox`, or inside
an event loop with `server.simulation.sandbox.running.Sandbox`.
"""

"""Two connectors beside a PostgreSQL database, so that turning them on changes no grant, rule or queue of its own.

`maintenance` has a login without rights on any table, which calls the owner's `functions`. `maintainer` has a login
with the owner's rights, for what no function can run. Neither runs an agent's text: a name is looked up as a parameter,
and statements are built from what the catalog returns.
"""

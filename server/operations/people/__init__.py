"""The people of a server: their invitations, roles and agents, and their removal."""

"""The upgrade notes: their data file, which of them a home needs, and how a migration points to them."""

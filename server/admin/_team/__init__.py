"""The people of a shared server: whose agent is whose, what each person can do, and their removal."""

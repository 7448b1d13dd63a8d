"""The schema's migrations, one in each file. A released migration never changes."""

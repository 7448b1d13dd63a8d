"""The tools for plans, undos and publications, and the options that every proposal takes."""

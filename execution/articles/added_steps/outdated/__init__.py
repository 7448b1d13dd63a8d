"""Keeps an added step from sending what has been edited or withdrawn since its article was approved."""

"""The condition of each system: what is wrong with it, since when, and who must do what."""

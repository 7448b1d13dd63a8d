"""What the sagas of articles need from a site."""

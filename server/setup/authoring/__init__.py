"""Tools for the authors of intents: skeletons, a static review, and fault tests against a test system."""

"""Creates and upgrades a home, installs its service, and removes wrapped servers from it."""

"""The console's pages under `/sso/`. They are imported on first use."""

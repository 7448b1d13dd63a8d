"""The engine: claims commands, sends their writes and reconciles unknown outcomes."""

"""Creates, checks and revokes the rules that approve calls within limits."""

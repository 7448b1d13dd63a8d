"""The saga state machine and its decisions. No I/O, clock or randomness."""

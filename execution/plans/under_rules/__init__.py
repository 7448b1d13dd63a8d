"""Plans that start without a signature, because approval rules cover their calls."""

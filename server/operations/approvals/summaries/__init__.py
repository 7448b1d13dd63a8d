"""What the top of a screen says about many changes: their sum, their risks by kind, and those that stand out."""

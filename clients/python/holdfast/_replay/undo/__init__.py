"""The undos of steps: what a run has declared, and when they run."""

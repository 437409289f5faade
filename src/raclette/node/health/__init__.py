"""Health checks of a node: the facts, the rules, and their evaluation."""

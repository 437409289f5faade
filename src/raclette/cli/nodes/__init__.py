"""Commands of an operator: creating, running, inspecting and maintaining nodes."""

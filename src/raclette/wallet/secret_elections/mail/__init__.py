"""Invitations and reminders through the organiser's own mail server. No address or link reaches a node."""

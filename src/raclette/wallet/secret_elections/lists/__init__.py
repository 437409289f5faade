"""The organiser's list of voters as a table: guesses preset its layout and mark rows, and the organiser decides.

`webapp/static/booth/lists` has the same rules in files of the same names; tests/webapp/test_voter_lists.py compares
the two.
"""

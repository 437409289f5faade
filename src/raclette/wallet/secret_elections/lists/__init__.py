"""Imports an organiser's list of voters from a spreadsheet or a text file.

The code guesses the table's layout and flags suspicious rows, and the organiser decides what is unclear.
`webapp/static/booth/lists` has the same rules in files of the same names; tests/webapp/test_voter_lists.py compares the
two.
"""

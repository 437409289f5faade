"""Commands of organisers, voters and trustees."""

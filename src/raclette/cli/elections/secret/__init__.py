"""Commands of elections with secret ballots. `cli.elections.polls` calls those that both kinds of election share."""

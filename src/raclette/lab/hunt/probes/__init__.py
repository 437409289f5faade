"""The tactic `probes`: copies of running replicas get a few forged or late events, and lemmas judge what they do.

Drawing a schedule is the search (`draw`, `walk`, `prober`, `forger`). Its result is a plain list of events, which
`run_schedule` plays from genesis without trusting the search. Only that run can report a violation.

A *walk* is a random run with delayed messages. A *probe* branches off it, and gives a copy of one replica, the
*victim*, a few events. A *target* is a block for which the victim's vote would break a lemma. `odds` has the
probabilities and weights of all these.

The tactic tests custom protocols on the *kit*, the base classes in `protocols.kit`. A *lemma* is a step of the
protocol's safety proof, written as a check. A *word* is a signed message, a *note* an unsigned one, and a *kind* a
message class. A *liar* is a Byzantine replica, and a *lie* its forged message. A *place* is a replica's index.
"""

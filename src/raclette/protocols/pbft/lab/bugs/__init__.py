"""Published bugs of PBFT and related protocols, grouped by the part of the protocol that they break."""

from raclette.lab.mutants.contract import ON_ANY_CHAIN, ON_COMMITTEE
from raclette.protocols.pbft.lab.bugs import durability, ordering, quorum, views

# Planted bugs outside the protocols that need any chain, or a fixed committee, are also tested under PBFT.
HOSTS = (ON_ANY_CHAIN, ON_COMMITTEE)
MUTANTS = (*quorum.MUTANTS, *ordering.MUTANTS, *views.MUTANTS, *durability.MUTANTS)

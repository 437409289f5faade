"""Published bugs of PBFT and related protocols, grouped by the part of the protocol that they break."""

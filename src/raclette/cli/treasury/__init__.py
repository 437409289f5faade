"""The commands of `raclette treasury`: a community's own money, invitations and recovery."""

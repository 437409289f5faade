"""Adversary, invariants and hunt adapter for every protocol built on the kit. A node never imports them."""

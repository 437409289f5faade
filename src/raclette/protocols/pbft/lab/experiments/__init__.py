"""Experiments that reproduce the figures of Castro and Liskov's paper."""

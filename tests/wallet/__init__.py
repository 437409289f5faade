"""Tests of `raclette.wallet`. A package, so that its conftest does not clash with those of other folders."""

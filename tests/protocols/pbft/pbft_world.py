"""Test harness for scripted PBFT tests."""

from typing import Any

from worlds import StoryWorld


class World(StoryWorld):
    """A world of PBFT engines."""

    def __init__(self, replicas: int = 4, **options: Any) -> None:
        super().__init__("pbft", replicas, **options)

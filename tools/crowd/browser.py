"""The visits in Chromium: the one that the crowd copies, and the vote amid the crowd."""

import json
import time
from pathlib import Path
from typing import Any

from members import Member

from crowd.chain import CANDIDATES, Person

RECORDER = Path(__file__).with_name("recorder.js")


class Browser(Member):
    """A new profile with a person's local storage. It accepts the server's certificate and records its requests."""

    def __init__(self, folder: Path, person: Person) -> None:
        super().__init__(folder)
        self.person = person
        self.call("Security.setIgnoreCertificateErrors", ignore=True)
        for script in (RECORDER.read_text(), f"Object.assign(localStorage, {json.dumps(person.storage)})"):
            self.call("Page.addScriptToEvaluateOnNewDocument", source=script)

    def vote(self) -> float:
        """Open the person's link and vote. Return the seconds from the click to the receipt. Raises AssertionError."""
        self.call("Page.navigate", url=self.person.url)
        self.sees(*CANDIDATES)
        self.ask("document.querySelector('form input').click()")
        if "Check my choice" in self.text():  # a reference up to 0.19 casts at once
            self.use("Check my choice", "Cast my vote")
        start = time.monotonic()
        self.ask("document.querySelector('form').requestSubmit()")
        self.sees("Your vote is recorded")
        return time.monotonic() - start

    def record_visit(self) -> dict[str, Any]:
        """Vote, or open the wallet. Return the page's document, its files and the bodies of its calls."""
        if self.person.ballot:
            self.vote()
        else:
            self.open(self.person.url)
            self.sees(f"@{self.person.name}")
        return self.ask("recordedVisit()")

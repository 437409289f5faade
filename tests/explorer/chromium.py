"""Driver for a page in headless Chromium, over the DevTools protocol on two pipes: no port, nothing to install."""

import base64
import json
import os
import shutil
import subprocess
from pathlib import Path
from typing import Any

from required_programs import report_missing

# A name for loopback. Browsers treat plain HTTP to it as they treat that to another machine.
INSECURE_HOST = "wallet.test"
# Disable the browser's background services, and resolve no other host name but localhost. Without its own toolbar and
# popups, the browser needs a third less CPU time.
FLAGS = (
    "--disable-extensions --disable-default-apps --disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,"
    "InitialWebUI,WebUIReloadButton,SpareRendererForSitePerProcess,OptimizationHints,Translate,MediaRouter,"
    "AutofillServerCommunication "
    "--headless --disable-gpu --disable-quic --no-first-run --disable-background-networking --disable-component-update "
    f"--disable-sync --host-resolver-rules='MAP {INSECURE_HOST} 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE localhost, "
    "EXCLUDE 127.0.0.1'" + (" --no-sandbox" if os.geteuid() == 0 else "")
)
AXE = Path(__file__).parent / "axe-core" / "axe.min.js"
_VIOLATIONS = """axe.run({resultTypes: ["violations"]}).then(found => found.violations
    .filter(rule => ["serious", "critical"].includes(rule.impact))
    .map(rule => `${rule.id}: ${rule.nodes[0].html} ${rule.nodes[0].failureSummary}`))"""
# Visible elements that leave the screen, their card or their table, or that hide or scroll part of their width.
_CUT_OFF = """[...document.querySelectorAll("body *:not(.skip, .unseen, svg *, input)")].filter(element => {
    const box = element.getBoundingClientRect();
    const around = element.parentElement.closest(".card, .list, .function, html");
    const hides = getComputedStyle(element).overflowX !== "visible" && element.scrollWidth > element.clientWidth + 1;
    return box.width && (hides || box.left < 0 || box.right > around.getBoundingClientRect().right + 1);
}).map(element => element.outerHTML.slice(0, 150))"""
# Pairs of visible texts that are drawn over each other. A fixed or sticky bar may cover what scrolls beneath it.
_OVERLAPS = """(() => {
    const root = document.querySelector("dialog[open]") ?? document.body;
    const texts = document.createTreeWalker(root, NodeFilter.SHOW_TEXT), range = document.createRange(), lines = [];
    while (texts.nextNode()) {
        const node = texts.currentNode, element = node.parentElement;
        const isShown = element.checkVisibility({opacityProperty: true, visibilityProperty: true});
        if (!node.data.trim() || !isShown || element.closest("svg, .unseen, .skip")) continue;
        range.selectNodeContents(node);
        for (let {left, right, top, bottom} of range.getClientRects()) {
            let layer = null;
            for (let around = element; around !== root && !layer; around = around.parentElement) {
                const style = getComputedStyle(around), box = around.getBoundingClientRect();
                if (style.overflowX !== "visible") {
                    [left, right] = [Math.max(left, box.left), Math.min(right, box.right)];
                    [top, bottom] = [Math.max(top, box.top), Math.min(bottom, box.bottom)];
                }
                if (["fixed", "sticky"].includes(style.position)) layer = around;
            }
            if (right - left > 1 && bottom - top > 1) lines.push({node, layer, left, right, top, bottom});
        }
    }
    const meet = (a, b) => a.node !== b.node && a.layer === b.layer
        && Math.min(a.right, b.right) - Math.max(a.left, b.left) > 1
        && Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > Math.min(a.bottom - a.top, b.bottom - b.top) / 2;
    return lines.flatMap((a, at) => lines.slice(at + 1).filter(b => meet(a, b))
        .map(b => `overlap: ${a.node.data.trim().slice(0, 60)} | ${b.node.data.trim().slice(0, 60)}`));
})()"""


class Page:
    """A page in a browser of its own. `errors` collects the exceptions of its scripts.

    Without Chromium the test is skipped, or fails under `.ci/run`. A Chromium that cannot start always fails it.
    """

    def __init__(self, folder: Any, *, width: int = 1200, height: int = 900, flags: str = "") -> None:
        program = shutil.which("chromium") or shutil.which("google-chrome") or shutil.which("chrome")
        if program is None:
            report_missing("Chromium on the PATH")
        theirs_in, self._out = os.pipe()
        self._in, theirs_out = os.pipe()
        flags = f"{FLAGS} {flags} --remote-debugging-pipe --window-size={width},{height}"
        command = f"exec '{program}' {flags} '--user-data-dir={folder}' about:blank 3<&{theirs_in} 4>&{theirs_out}"
        self._browser = subprocess.Popen(
            ["bash", "-c", command], pass_fds=(theirs_in, theirs_out), stderr=subprocess.DEVNULL
        )
        os.close(theirs_in)
        os.close(theirs_out)
        self._number, self._session, self._rest = 0, "", b""
        self.errors: list[str] = []
        self.new_tab()

    def new_tab(self) -> str:
        """Open an empty tab, direct all further commands to it, and return it."""
        self._session = ""
        target = self.call("Target.createTarget", url="about:blank")["targetId"]
        self._session = self.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        self.call("Runtime.enable")
        self.call("Page.enable")
        return self._session

    @property
    def tab(self) -> str:
        """The tab that gets the commands."""
        return self._session

    @tab.setter
    def tab(self, session: str) -> None:
        self._session = session
        self.call("Page.bringToFront")

    def call(self, method: str, **parameters: Any) -> Any:
        """Send a DevTools command and return its result."""
        self._number += 1
        asked = {"id": self._number, "method": method, "params": parameters}
        if self._session:
            asked["sessionId"] = self._session
        os.write(self._out, json.dumps(asked).encode() + b"\0")
        while (said := self._hear()).get("id") != self._number:
            if said.get("method") == "Runtime.exceptionThrown":
                self.errors.append(json.dumps(said["params"]))
        assert "error" not in said, said
        return said["result"]

    def open(self, address: str) -> None:
        """Navigate to `address` and wait until it is loaded."""
        self.call("Page.navigate", url=address)
        self.ask("new Promise(done => document.readyState === 'complete' ? done() : addEventListener('load', done))")

    def ask(self, script: str) -> Any:
        """Evaluate an expression and return its value, awaiting it if it is a promise."""
        answer = self.call("Runtime.evaluate", expression=script, awaitPromise=True, returnByValue=True)
        assert "exceptionDetails" not in answer, answer
        return answer["result"].get("value")

    def emulate(self, width: int, scheme: str = "light", *, height: int = 800, scale: float = 1) -> None:
        """Set the size of the screen and the preferred colour scheme."""
        self.call("Emulation.setScrollbarsHidden", hidden=True)
        self.call(
            "Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=scale, mobile=False
        )
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def cut_off(self) -> list[str]:
        """Return the start of each element that does not fit the screen's width."""
        return self.ask(_CUT_OFF)

    def overlaps(self) -> list[str]:
        """Return the start of each two texts that cover each other."""
        return self.ask(_OVERLAPS)

    def violations(self) -> list[str]:
        """Return axe-core's serious and critical findings."""
        if self.ask("typeof axe") == "undefined":
            self.ask(AXE.read_text(encoding="utf-8") + ";0")
        return self.ask(_VIOLATIONS)

    def screenshot(self, *, whole: bool = False) -> bytes:
        """Return a PNG of the screen, or of the `whole` page."""
        return base64.b64decode(self.call("Page.captureScreenshot", captureBeyondViewport=whole)["data"])

    def press(self, key: str) -> None:
        """Press and release the named key."""
        self.call("Input.dispatchKeyEvent", type="keyDown", key=key)
        self.call("Input.dispatchKeyEvent", type="keyUp", key=key)

    def close(self) -> None:
        """Terminate the browser."""
        self._browser.terminate()
        self._browser.wait()
        os.close(self._out)
        os.close(self._in)

    def _hear(self) -> Any:
        while b"\0" not in self._rest:
            heard = os.read(self._in, 1 << 20)
            assert heard, "Chromium has ended, or could not start"
            self._rest += heard
        line, self._rest = self._rest.split(b"\0", 1)
        return json.loads(line)

"""Minimal drivers of Firefox (WebDriver BiDi) and WebKitGTK (WebDriver), which operate a page by script."""

import json
import os
import shutil
import signal
import socket
import subprocess
from contextlib import contextmanager, suppress

import httpx
from required_programs import report_missing
from waiting import eventually
from websockets.sync.client import connect

PATIENCE_S = 120
_SCREEN = "(document.querySelector('dialog[open]') ?? document.body)"
# Firefox resolves no host name, so its background services reach nothing.
_FIREFOX_SETTINGS = {
    "network.dns.disabled": True,
    "network.trr.mode": 5,
    "network.proxy.type": 0,
    "network.captive-portal-service.enabled": False,
    "network.connectivity-service.enabled": False,
}


class Browser:
    """A tab. `navigate` loads an address; `evaluate` returns the text or boolean that an expression gives."""

    def __init__(self, navigate, evaluate):
        self._navigate, self._evaluate = navigate, evaluate

    def visit(self, address):
        self._navigate("about:blank")
        self._navigate(address)

    def _until(self, expression):
        try:
            eventually(lambda: self._evaluate(expression) is True, expression, seconds=PATIENCE_S, every=0.2)
        except AssertionError as error:
            raise AssertionError(f"{error}; the page says: {self._evaluate(f'{_SCREEN}.innerText')}") from None

    def sees(self, text):
        self._until(f"{_SCREEN}.innerText.includes({json.dumps(text)})")

    def click(self, *labels):
        """Click, in turn, the first button or label whose text begins with each of `labels`."""
        for label in labels:
            self._until(f"""[...{_SCREEN}.querySelectorAll("button, label")]
                .some(one => one.innerText.trim().startsWith({json.dumps(label)}) && (one.click(), true))""")

    def fill(self, **values):
        for name, value in values.items():
            self._until(f"({_SCREEN}.querySelector('[name={name}]').value = {json.dumps(value)}, true)")


def _is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@contextmanager
def _listening(home, command, port_option):
    """Run a program on a free port of loopback, and yield that. End it together with its children."""
    with socket.create_server(("127.0.0.1", 0)) as reserved:
        port = reserved.getsockname()[1]
    variables = {"PATH": os.environ["PATH"], "HOME": str(home), "TMPDIR": str(home), "LANG": "en_US.UTF-8"}
    variables |= {f"DBUS_{bus}_BUS_ADDRESS": "disabled:" for bus in ("SESSION", "SYSTEM")}
    variables |= {"WEBKIT_DISABLE_COMPOSITING_MODE": "1", "GIO_USE_PROXY_RESOLVER": "dummy"}
    with subprocess.Popen([*command, f"{port_option}={port}"], env=variables, start_new_session=True) as process:
        try:
            eventually(lambda: _is_listening(port), command[0], seconds=PATIENCE_S)
            yield port
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGTERM)


def _require(*programs):
    if not all(map(shutil.which, programs)):
        report_missing(", ".join(programs))


@contextmanager
def firefox(home):
    _require("firefox-esr")
    lines = (f'user_pref("{name}", {json.dumps(value)});' for name, value in _FIREFOX_SETTINGS.items())
    (home / "user.js").write_text("\n".join(lines))
    command = ["firefox-esr", "--headless", "--no-remote", "--profile", home]
    with _listening(home, command, "--remote-debugging-port") as port:
        eventually((home / "WebDriverBiDiServer.json").exists, "Firefox's driver", seconds=PATIENCE_S)
        with connect(f"ws://127.0.0.1:{port}/session", proxy=None, open_timeout=PATIENCE_S, ping_interval=None) as link:

            def call(method, **parameters):
                link.send(json.dumps({"id": 1, "method": method, "params": parameters}))
                answer = json.loads(link.recv(PATIENCE_S))
                assert answer["type"] == "success", answer
                return answer["result"]

            def evaluate(expression):
                answer = call("script.evaluate", expression=expression, target={"context": tab}, awaitPromise=False)
                return answer.get("result", {}).get("value")

            call("session.new", capabilities={})
            tab = call("browsingContext.create", type="tab")["context"]
            yield Browser(lambda url: call("browsingContext.navigate", context=tab, url=url, wait="complete"), evaluate)


@contextmanager
def webkit(home):
    _require("WebKitWebDriver", "xvfb-run", "xauth")
    with (
        _listening(home, ["xvfb-run", "--auto-servernum", "WebKitWebDriver"], "--port") as port,
        httpx.Client(base_url=f"http://127.0.0.1:{port}", timeout=PATIENCE_S, trust_env=False) as client,
    ):

        def post(path, **body):
            return client.post(path, json=body).json()["value"]

        opened = post("/session", capabilities={})
        assert "sessionId" in opened, opened
        session = f"/session/{opened['sessionId']}"
        yield Browser(
            lambda url: post(f"{session}/url", url=url),
            lambda expression: post(f"{session}/execute/sync", script=f"return {expression}", args=[]),
        )

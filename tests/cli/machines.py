"""Fake ssh and systemd programs that simulate remote machines as local folders."""

import os
import signal
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest

# Forwards ports and runs the command in the fake machine's home directory. With -f it runs in the background.
SSH = """#!{python}
import os, socket, subprocess, sys, threading
words = sys.argv[1:]
tunnels, alone = [], False
while words and words[0].startswith("-"):
    if words[0] == "-L":
        near, _, rest = words[1].partition(":")
        host, _, far = rest.partition(":")
        tunnels.append((int(near), host, int(far)))
    alone |= words[0] == "-f"
    words = words[1 if words[0] in ("-f", "-N") else 2:]
def pump(a, b):
    try:
        while data := a.recv(65536):
            b.sendall(data)
    except OSError:
        pass
    finally:
        for end in (a, b):
            try: end.shutdown(socket.SHUT_RDWR)
            except OSError: pass
def serve(server, host, far):
    while True:
        a, _ = server.accept()
        try: b = socket.create_connection((host, far))
        except OSError: a.close(); continue
        threading.Thread(target=pump, args=(a, b), daemon=True).start()
        threading.Thread(target=pump, args=(b, a), daemon=True).start()
servers = [(socket.create_server(("127.0.0.1", near)), host, far) for near, host, far in tunnels]
if alone:
    if child := os.fork():
        open("{folder}/tunnel.pid", "w").write(str(child))
        os._exit(0)
    null = os.open(os.devnull, os.O_RDWR)
    for number in range(3): os.dup2(null, number)
threads = [threading.Thread(target=serve, args=tunnel, daemon=True) for tunnel in servers]
for thread in threads: thread.start()
if alone: threads[0].join()
home = "{folder}/" + words[0].partition("@")[2]
os.makedirs(home, exist_ok=True)
sys.exit(subprocess.run(["sh", "-c", " ".join(words[1:])], cwd=home, env=os.environ | {{"HOME": home}}).returncode)
"""
# `enable --now UNIT` and `restart NAME` of a unit in the home directory.
SYSTEMCTL = """#!/bin/sh
test "$2" != is-active || exit 3
for name; do :; done
name=$(basename "$name" .service)
said() {{ sed -n "s|^$1=||p" "$HOME/$name/$name.service" | sed "s|%h|$HOME|g"; }}
if old=$(cat "{folder}/$name.pid" 2> /dev/null); then
    kill "$old"
    until case "$(ps -o state= -p "$old")" in ""|Z*) ;; *) false;; esac; do sleep 0.05; done
fi
eval "export $(said Environment)"
cd "$(said WorkingDirectory)" && eval "exec $(said ExecStart)" > log 2>&1 < /dev/null &
echo $! > "{folder}/$name.pid"
"""


@contextmanager
def stand_ins(folder: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Make `ssh user@host` open a shell in the folder `host`; kill the started processes on exit."""
    tools = folder / "tools"
    tools.mkdir(parents=True)
    for name, text in {"ssh": SSH, "systemctl": SYSTEMCTL, "loginctl": "#!/bin/sh\n"}.items():
        (tools / name).write_text(text.format(python=sys.executable, folder=folder))
        (tools / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tools}{os.pathsep}{os.environ['PATH']}")
    try:
        yield
    finally:
        for file in folder.glob("*.pid"):
            with suppress(ProcessLookupError):
                os.kill(int(file.read_text()), signal.SIGKILL)


def install(home: Path) -> None:
    """Install `raclette` for one user, where pip would put it."""
    (home / ".local" / "bin").mkdir(parents=True)
    (home / ".local" / "bin" / "raclette").symlink_to(Path(sys.executable).with_name("raclette"))

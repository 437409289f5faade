"""Tests of generated files and output: private permissions, and quoting for the shell, systemd and the terminal."""

import stat

import pytest

from raclette.cli.output import console, print_json
from raclette.deploy.network_folders import parse_machines, parse_tracker, write_service
from raclette.primitives.errors import ConfigError
from raclette.store.files import make_folder, make_private, write_file


def mode(path):
    return stat.S_IMODE(path.stat().st_mode)


def test_new_folders_and_files_are_for_their_owner(tmp_path):
    make_folder(tmp_path / "a" / "b")
    assert (mode(tmp_path / "a"), mode(tmp_path / "a" / "b")) == (0o700, 0o700)
    old = tmp_path / "old"
    old.mkdir(mode=0o755)
    make_private(old)
    assert mode(old) == 0o700
    file = tmp_path / "start"
    file.write_text("old")
    write_file(file, "new", 0o600)
    assert (mode(file), file.read_text()) == (0o600, "new")


def test_login_is_quoted_for_the_shell():
    assert parse_machines("alice@10.0.0.1")[0].ssh == "alice@10.0.0.1"
    assert parse_machines("$(id)@10.0.0.1")[0].ssh == "'$(id)@10.0.0.1'"
    assert parse_tracker("`id`@10.0.0.1").ssh == "'`id`@10.0.0.1'"
    for text in ("-oProxyCommand=id@10.0.0.1", "-A", "--", "a@-v", "a\x1b[2Jb@10.0.0.1", "a\u202eb@10.0.0.1"):
        for parse in (parse_machines, parse_tracker):
            with pytest.raises(ConfigError, match="accepted: user@address"):
                parse(text)


@pytest.mark.parametrize("path", ['/x"\nExecStartPre=/bin/id', '/x" y', "/x\\", "/$HOME/x", "/x\u2028"])
def test_unit_refuses_paths_that_it_cannot_hold(tmp_path, path):
    with pytest.raises(ConfigError, match="service needs a path without"):
        write_service(tmp_path, "net-1", path)


def test_unit_keeps_percent_signs_and_is_private(tmp_path):
    write_service(tmp_path, "net-1", "/opt/100%h/raclette")
    unit = tmp_path / "net-1.service"
    assert 'ExecStart=/usr/bin/env "/opt/100%%h/raclette" node' in unit.read_text()
    assert "UMask=0077" in unit.read_text()
    assert (mode(unit), mode(tmp_path / "start")) == (0o600, 0o600)


def test_console_and_json_escape_terminal_control_characters(capsys):
    console.print("a\x1b]0;title\x07 \x9b2J b", markup=False)
    print_json({"a": "\x1b\x9b2J\u202e"})
    told = capsys.readouterr().out
    assert not set(told) & set("\x1b\x07\x9b\u202e")
    assert '"\\u001b\\u009b2J\\u202e"' in told

#!/bin/sh
# The checks in the guest. Each boot runs one stage, as root. Each call of `as` is a whole login, with its logout.
set -eu
repository=sftp:bob@guest:backups
member=0x1111111111111111111111111111111111111111

as() {
    echo "$1\$ $2" >&2
    ssh -n "$1@guest" "export PATH=\$HOME/.local/bin:\$PATH RACLETTE_PASSPHRASE='only in the guest'; set -e; $2"
}

wait_for() {
    echo "waiting: $*"
    for _ in $(seq 180); do
        if "$@"; then return; fi
        sleep 5
    done
    journalctl -n 60 --no-pager
    exit 1
}

page_answers() { curl --silent --fail --insecure --output /dev/null https://pay.example.org/; }
is_logged_out() { ! loginctl list-sessions --no-legend | grep -q alice; }
has_uploaded_since() { test "$(sed -n 's/.*"uploaded": \([0-9]*\).*/\1/p' ~alice/shop/shop-1/data/copies.json)" -gt "$1"; }

# Only the node's answers have the header raclette-pages.
caddy_serves_files() {
    style=$(curl --silent --insecure https://pay.example.org/ | grep -o '/v/[0-9a-f]*/style.css') &&
        curl --silent --fail --insecure --head "https://pay.example.org$style" > /run/headers &&
        ! grep -qi raclette-pages /run/headers
}

publish() {
    as alice 'raclette new network shop --hosts 127.0.0.1 --page https://pay.example.org --currency Taler'
    cp /etc/caddy/Caddyfile /run/plain
    printf 'guest, pay.example.org {\n}\n' >> /etc/caddy/Caddyfile
    cp /etc/caddy/Caddyfile /run/conflicting
    if as alice 'sh shop/shop-1/publish'; then exit 1; fi
    cmp /run/conflicting /etc/caddy/Caddyfile
    cp /run/plain /etc/caddy/Caddyfile

    as alice 'sh shop/shop-1/publish'
    as alice "raclette node backup shop/shop-1 --repository $repository"
    wait_for is_logged_out
    test "$(loginctl show-user alice --property State --value)" = lingering
    wait_for caddy_serves_files
}

replace() {
    wait_for page_answers
    as alice "raclette permissions grant $member send --wallet shop/wallet"
    wait_for has_uploaded_since "$(date +%s)"
    as alice 'raclette status' | grep 'in the repository'
    as alice 'journalctl --user -u shop-1 -t raclette -p warning' | grep unsafe-genesis

    sed -n 's/^password = "\(.*\)"/\1/p' ~alice/shop/shop-1/repository.toml > /run/paper
    restore="raclette node restore shop/shop-1 --repository $repository --yes < /run/paper"
    as alice 'systemctl --user stop shop-1-backup.timer shop-1-backup; sh shop/shop-1/start'
    # A paused node stays active without its folder, as one of release 0.18 does.
    as alice 'systemctl --user kill --signal STOP shop-1; rm -r shop'
    as alice "$restore" 2>&1 | grep 'the former node shop-1 is still running'
    as alice 'test ! -e shop/shop-1; systemctl --user kill --signal CONT shop-1'
    wait_for as alice 'systemctl --user is-failed shop-1'
    as alice "$restore"
    wait_for page_answers
    as alice 'raclette permissions --json' | grep $member
}

move() {
    wait_for page_answers
    as alice 'systemctl --user disable --now shop-1-backup.timer shop-1'
    as alice 'cp -a shop larger; raclette db mark-lost shop/shop-1/data --yes'
    if as alice 'sh larger/shop-1/start'; then exit 1; fi
    as alice 'raclette node publish larger/shop-1'
    for unit in shop-1 shop-1-backup; do
        as alice "systemctl --user show $unit --property WorkingDirectory" | grep larger
    done
    as alice 'systemctl --user is-active shop-1-backup.timer'
    wait_for page_answers
    as alice 'raclette permissions --json' | grep $member
    wait_for as alice 'raclette status --check'
    as alice 'systemctl --user disable shop-1 shop-1-backup.timer'
}

upgrade() {
    loginctl enable-linger bob
    as bob 'raclette new network vote --hosts 127.0.0.1 --page https://pay.example.org --ledger poll > /dev/null'
    printf '{\n\tlocal_certs\n}\n' > /etc/caddy/Caddyfile
    sed '/^pay.example.org/a header X-Club cheese' ~bob/vote/vote-1/Caddyfile >> /etc/caddy/Caddyfile
    as bob 'raclette new network cheese --hosts 127.0.0.1 --ledger evm > /dev/null; cp -a cheese/cheese-1 .'
    as bob "sh cheese-1/start; raclette send $member 1 --wallet cheese/wallet --no-wait"
    as bob "pipx uninstall raclette; pipx install --python ~/.local/bin/python3.14 '$(ls /opt/new/*)[locked]'"
    as bob "systemctl --user restart cheese-1; raclette send $member 2 --wallet cheese/wallet"
    version=$(as alice 'raclette --version')
    as bob 'raclette status' | grep -F "${version#raclette }"
    as bob "raclette balance $member --json" | grep 3000000000000000000
    as bob 'systemctl --user stop cheese-1; raclette node publish vote/vote-1'
    wait_for caddy_serves_files
    grep -i 'x-club: cheese' /run/headers
}

"$1"
echo "passed: $1"

#!/bin/sh
# Build the disk of a minimal Debian 12 in FOLDER, from the wheels in FOLDER/new and FOLDER/old. Run it as root.
# alice has the new release, and bob the old one.
# Both may use sudo. There is no polkit, as on many servers.
set -eu
folder=$(realpath "$1")
root=$folder/root
packages=linux-image-cloud-amd64,zstd,systemd-sysv,libpam-systemd,dbus,sudo,ca-certificates,curl,openssh-server

inside() {
    user=$1
    shift
    env -i PATH=/usr/sbin:/usr/bin LANG=C.UTF-8 HOME="/home/$user" chroot --userspec="$user:$user" "$root" "$@"
}

add_user() {
    inside root useradd --create-home --shell /bin/bash --password '*' "$1"
    echo "$1 ALL=(ALL) NOPASSWD: ALL" > "$root/etc/sudoers.d/$1"
    cp -r "$root/root/.ssh" "$root/home/$1"
    inside root chown -R "$1:" "/home/$1"
    inside "$1" mkdir -p "/home/$1/.local/bin"
    inside "$1" ln -s /opt/python/bin/python3.14 "/home/$1/.local/bin"
    inside "$1" pipx install --python "/home/$1/.local/bin/python3.14" "$2"
}

# shellcheck disable=SC2016
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -n 1)
mmdebstrap --variant=apt --skip=chroot/mount --include="$packages,caddy,git,pipx,restic" bookworm "$root" "$mirror"
"$(dirname "$0")/../../.ci/guest-python" "$root"

cp -r "$folder/new" "$folder/old" "$folder/libraries" "$root/opt"
printf '[global]\nno-index = true\nfind-links = /opt/libraries\n' > "$root/etc/pip.conf"

# One key lets root log in as either user, and alice store her backups with bob.
inside root mkdir -p /root/.ssh
inside root ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
cp "$root/root/.ssh/id_ed25519.pub" "$root/root/.ssh/authorized_keys"
echo "guest $(cat "$root/etc/ssh/ssh_host_ed25519_key.pub")" > "$root/etc/ssh/ssh_known_hosts"
add_user alice "/opt/new/$(ls "$folder/new")[locked]"
add_user bob "/opt/old/$(ls "$folder/old")"

echo guest > "$root/etc/hostname"
echo '127.0.0.1 localhost guest pay.example.org' > "$root/etc/hosts"
: > "$root/etc/resolv.conf"
printf '{\n\tlocal_certs\n}\n' > "$root/etc/caddy/Caddyfile"

# The second disk is the script of checks, and the second serial line takes its output.
cat > "$root/etc/systemd/system/checks@.service" << 'END'
[Unit]
DefaultDependencies=no
After=multi-user.target
SuccessAction=poweroff
FailureAction=poweroff

[Service]
ExecStart=sh -c 'tr -d "\\\\0" < /dev/vdb > /run/checks && sh /run/checks %i 2>&1 | cat'
StandardOutput=tty
TTYPath=/dev/ttyS1
END

cp "$root"/boot/vmlinuz-* "$folder/kernel"
cp "$root"/boot/initrd.img-* "$folder/initrd"
mke2fs -q -t ext4 -d "$root" "$folder/disk" 6G
rm -rf --one-file-system "$root"

#!/bin/sh
# Boot the guest in FOLDER without a network, run one STAGE of checks.sh, and shut it down. Its disk persists.
set -eu
folder=$1
stage=$2
dd if="$(dirname "$0")/checks.sh" of="$folder/checks" conv=sync status=none
# Fixed addresses and no mitigations let the emulator reuse its translations.
timeout --foreground 2400 qemu-system-x86_64 -nodefaults -nic none -display none -no-reboot \
    -accel tcg -cpu max -m 1536 -serial "file:$folder/console" -serial stdio \
    -drive "file=$folder/disk,format=raw,if=virtio" -drive "file=$folder/checks,format=raw,if=virtio,readonly=on" \
    -kernel "$folder/kernel" -initrd "$folder/initrd" \
    -append "root=/dev/vda rw console=ttyS0 panic=-1 quiet norandmaps mitigations=off no5lvl systemd.wants=checks@$stage.service" \
    < /dev/null | tee "$folder/$stage.log"
grep -q "^passed: $stage" "$folder/$stage.log"

#!/usr/bin/env bash
# Writes the fixture of a host directory, with a backup schedule and its backup. It needs its own namespaces:
#   unshare --net --mount --map-root-user host_fixture.sh PROGRAM OUTPUT
set -euo pipefail
program=$1
ip link set lo up
mount -t tmpfs tmpfs /mnt
cd /mnt
"$program" start --engine sqlite --log-level error &
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
"$program" kv put hello world --timeout 60
"$program" backup schedule --every 6h --keep 2 --to /mnt/backups
timeout 60 bash -c 'until grep -q "\"bytes\"" flotilla-host/HOST; do sleep 0.2; done'
"$program" backup schedule pause
kill $!
wait
fixture=$2/host-directory-$(grep -oP '"format":\K\d+' flotilla-host/HOST)
mkdir "$fixture"
tar --sort=name --mtime=@0 --numeric-owner --exclude={LOCK,RESERVE,staging} -I 'gzip -9n' -cf "$fixture/host.tar.gz" .

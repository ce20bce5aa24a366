#!/usr/bin/env bash
# Writes the fixture of a host directory, with its registry, a backup schedule, its backup and a watch token.
# It needs its own namespaces:
#   unshare --net --mount --map-root-user host_fixture.sh PROGRAM OUTPUT
set -euo pipefail
program=$1
ip link set lo up
mount -t tmpfs tmpfs /mnt
cd /mnt
"$program" start --engine sqlite --log-level error &
host=$!
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
"$program" kv put hello world --timeout 60
"$program" backup schedule --every 6h --keep 2 --to /mnt/backups
timeout 60 bash -c 'until grep -q "\"bytes\"" flotilla-host/HOST; do sleep 0.2; done'
# Release 0.3.0 lacks these flags.
! "$program" backup schedule --help | grep -q keep-daily || "$program" backup schedule --keep-daily 7 --keep-weekly 4
! "$program" host set --help | grep -q -e --groups || "$program" host set --groups 1
"$program" backup schedule pause
timeout 60 bash -c 'until grep -q "\"isPaused\":true" flotilla-host/HOST; do sleep 0.2; done'
"$program" kv put watched/before 1
exec 3< <(exec timeout 60 "$program" kv watch --prefix watched/ --progress -w json)
grep -m 1 -oP '"token": ?"\K[^"]+' <&3 >watch-token
kill $!
"$program" kv put watched/after 2
version=$("$program" upgrade status -w json | python3 -c 'import json, sys; print(json.load(sys.stdin)["activeVersion"])')
kill "$host"
wait
fixture=$2/host-directory-$(grep -oP '"format":\K\d+' flotilla-host/HOST)-version-$version
mkdir "$fixture"
date +%s >"$fixture/stopped-at.txt"
tar --sort=name --mtime=@0 --numeric-owner --exclude={LOCK,RESERVE,staging} -I 'gzip -9n' -cf "$fixture/host.tar.gz" .

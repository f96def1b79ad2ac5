#!/bin/sh
# Boots one host. Arguments: its control group, the root file system, its directory, and the program interlock.
# The container and its mounts stay in namespaces of their own. The upper layer of its root survives a reboot.
set -eu
if [ "$1" != --inside ]; then
  echo $$ > "$1/cgroup.procs"
  exec unshare --mount --cgroup --pid --kill-child --mount-proc "$0" --inside "$2" "$3" "$4"
fi
cd "$3"
mount -t tmpfs tmpfs /run
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t overlay overlay -o "lowerdir=$2,upperdir=upper,workdir=work" root
exec systemd-nspawn --quiet --boot --keep-unit --register=no --console=passive --link-journal=no --resolv-conf=off \
  --directory="$3/root" --bind="$3/node:/node" --bind="$3/../shared:/mnt/shared/solana" --bind-ro="$3/..:/world" \
  --bind-ro="$4:/usr/bin/interlock"

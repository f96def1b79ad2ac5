#!/bin/sh
# Boots one host. Arguments: its control group, the root file system, its directory, and options of systemd-nspawn.
# The container and its mounts stay in namespaces of their own. The upper layer of its root survives a reboot.
set -eu
if [ "$1" != --inside ]; then
  echo $$ > "$1/cgroup.procs"
  shift
  exec unshare --mount --cgroup --pid --kill-child --mount-proc "$0" --inside "$@"
fi
lower=$2 directory=$3
shift 3
cd "$directory"
mkdir -p upper work root
mount -t tmpfs tmpfs /run
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mount -t overlay overlay -o "lowerdir=$lower,upperdir=upper,workdir=work" root
exec systemd-nspawn --quiet --boot --keep-unit --register=no --console=passive --link-journal=no --resolv-conf=off \
  --directory="$directory/root" "$@"

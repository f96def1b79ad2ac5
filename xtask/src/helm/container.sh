#!/bin/sh
# Runs one command as a container of a pod: with a read-only system, only the volumes of the pod, and its user.
#   unshare --mount sh container.sh HOME PROGRAM USER GROUP [NAME=VALUE]... COMMAND...
# HOME/mounts has a line `SOURCE PATH ro|rw` for each volume. All mounts end with the command.
set -eu
home=$1 program=$2 user=$3 group=$4
shift 4
root=$home/root
bind() { # SOURCE PATH ro|rw
    if [ -d "$1" ]; then mkdir -p "$root$2"; else mkdir -p "$(dirname "$root$2")"; : >"$root$2"; fi
    mount --bind "$1" "$root$2"
    [ "$3" = rw ] || mount -o remount,bind,ro "$root$2"
}
mkdir -p "$root"
mount -t tmpfs -o mode=0755 tmpfs "$root"
for system in /usr /bin /sbin /lib /lib64; do
    if [ -L "$system" ]; then cp -P "$system" "$root$system"; elif [ -d "$system" ]; then bind "$system" "$system" ro; fi
done
mkdir "$root/proc" "$root/dev"
mount --rbind /proc "$root/proc"
mount --rbind /dev "$root/dev"
bind "$program" /opt/bin/interlock ro
bind "$program-signer" /opt/bin/interlock-signer ro
mkdir -p "$root/etc"
echo 'hosts: files' >"$root/etc/nsswitch.conf"
while read -r source path access; do
    bind "$source" "$path" "$access"
done <"$home/mounts"
mount -o remount,ro "$root"
exec chroot "$root" /usr/bin/setpriv --reuid "$user" --regid "$group" --clear-groups --inh-caps=-all \
    --bounding-set=-all --no-new-privs /usr/bin/env -i PATH=/opt/bin:/usr/bin:/bin "$@"

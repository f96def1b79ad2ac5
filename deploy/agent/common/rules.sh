# shellcheck shell=sh
# The rules of all hooks. chain.sh and solana.sh read this file as shell, and set $mark.

boot=$(cat /proc/sys/kernel/random/boot_id)

fail() {
  echo "${INTERLOCK_HOOK:-hook}: $*" >&2
  exit 1
}

# The shell takes a byte-order mark or a carriage return for a part of a word.
require_plain_text() {
  case $(od -An -N3 -tx1 "$1") in
    " ef bb bf" | " ff fe"* | " fe ff"* | *" 00"*) fail "$1 has a byte-order mark, or is UTF-16: convert it with dos2unix" ;;
  esac
  ! grep -q "$(printf '\r')" "$1" || fail "$1 has CRLF line ends: convert it with dos2unix"
}

# In check: whether this host has the lease.
is_holder() { [ "${INTERLOCK_EPOCH:-0}" != 0 ]; }

# In check on a standby: after this exit code, the agent makes the node passive.
found_active() {
  echo "check: this host has no lease, but $*" >&2
  exit 110
}

# Runs the command that makes the node active. If it fails or is killed, the node may still carry it out later.
activate() {
  # shellcheck disable=SC2154 # see the first comment
  echo "$boot" > "$mark.pending"
  "$@" || fail "the node did not confirm: $*"
  rm -f "$mark.pending"
}

# In on_lose: while an activation may be under way, no answer of the node proves anything. Then the agent must kill it.
require_no_pending_activation() {
  [ "$(cat "$mark.pending" 2> /dev/null)" = "$boot" ] || return 0
  rm -f "$mark.pending"
  fail "an activation was interrupted, and the node may still carry it out"
}

# In on_lose: whether a node may continue although it does not answer. At boot, it needs minutes, and no lease depends on the
# answer. The host is not ready until check has seen the node passive.
may_still_start() { [ "${INTERLOCK_REASON:-}" = started ] && ! grep -q -s -F "$boot" "$mark"; }

# Whether two paths lead to one file or directory. One of them may be on a share that hangs.
is_same_place() { timeout 1 test "$1" -ef "$2"; }

# Fails unless the file $2 is missing, or is a second copy of the key file $1. Only then may a hook delete or replace it.
require_copy() {
  [ -e "$2" ] || return 0
  [ ! "$1" -ef "$2" ] || fail "$1 and $2 are the same file, so it is kept: move the key to a place of its own"
  cmp -s "$1" "$2" || fail "$2 is no copy of $1, so it is kept: move it away"
}

put_key() { require_copy "$1" "$2" && cp -p "$1" "$2"; }
remove_key() { require_copy "$1" "$2" && rm -f "$2"; }

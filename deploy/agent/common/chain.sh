# shellcheck shell=sh
# Shared by the hooks of chains that need no voting record. They read this file as shell, after the .conf of their chain. There,
# block_time prints the time of the newest block of this node, in seconds.

# Present while a hook may have made this host active. It counts only since the last boot.
mark=${MARK:-/run/interlock-$INTERLOCK_KEY.active}

. "${0%/*}/../common/rules.sh"
leave_mark() { echo "$boot" > "$mark"; }

ask() {
  curl --silent --fail --max-time 1 --header 'Content-Type: application/json' "$1" --data "$2"
}

# The time of a block that a node with the API of Ethereum has: URL, and "latest" or "finalized".
evm_block_time() {
  seconds=$(ask "$1" '{"jsonrpc":"2.0","id":1,"method":"eth_getBlockByNumber","params":["'"$2"'",false]}' |
    sed -n 's/.*"timestamp":"\(0x[0-9a-f]*\)".*/\1/p')
  [ -z "$seconds" ] || echo "$((seconds))"
}

# Whether this node has a block from the moment $1 or later.
has_block_since() {
  newest=$(block_time) || true
  [ "${newest:-0}" -ge "$1" ]
}

# Waits for a block that is younger than this lease. The other host stopped before the lease began, so what it signed is for
# this block or an older one, and this host signs only for newer ones.
pass_other_host() {
  begin=$(($(date +%s) + ${CLOCK_S:-3}))
  until has_block_since "$begin"; do sleep 0.2; done
}

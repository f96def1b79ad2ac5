#!/bin/sh
# on_gain for Monad: tells the network the address of this host, then does the same as common/gain.sh. Argument: monad.conf.
set -eu
. "${1:?give the path of monad.conf}"
. "${0%/*}/../common/rules.sh"
. "$ENVIRONMENT"

# Peers use the record with the highest number. The time is higher than that of the other host.
record=$(monad-sign-name-record --ip "$ADDRESS" --tcp-port "$PORT" --udp-port "$PORT" \
  --authenticated-udp-port "$AUTHENTICATED_PORT" --self-record-seq-num "$(date +%s)" \
  --keystore-path "$CONFIG/id-secp" --password "$KEYSTORE_PASSWORD")
record=$(echo "$record" | sed -n '/^self_[a-z_]* = /p')
case $record in *self_address*self_name_record_sig*) ;; *) fail "monad-sign-name-record printed no record" ;; esac

# The signature covers all lines of the record, and the node refuses a port that is given twice. So replace the whole record
# (category-labs/monad-bft, monad-node-config/src/bootstrap.rs).
grep -q '^self_address *=' "$CONFIG/node.toml" || fail "$CONFIG/node.toml has no line self_address: add it to [peer_discovery]"
cp --preserve=all "$CONFIG/node.toml" "$CONFIG/node.toml.new"
RECORD=$record awk '
  /^self_address *=/ { print ENVIRON["RECORD"] }
  !/^self_(address|[a-z_]*port|record_seq_num|name_record_sig) *=/
' "$CONFIG/node.toml" > "$CONFIG/node.toml.new"
mv "$CONFIG/node.toml.new" "$CONFIG/node.toml"

exec "${0%/*}/../common/gain.sh" "$1"

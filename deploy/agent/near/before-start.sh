#!/bin/sh
# For ExecStartPre of neard.service: the node starts only without the validator key. Argument: near.conf.
set -eu
. "${1:?give the path of near.conf}"
. "${0%/*}/../common/rules.sh"

remove_key "$KEY" "$PLACE"

#!/bin/sh
# Runs signer $SIGNER, enrolled when its volume is new.
set -eu
config=/etc/interlock
cp -r /cluster/all/signer-"$SIGNER"/. "$config"
cp /key/priv_validator_key.json "$config"/priv_validator_key.json
chmod 600 "$config"/priv_validator_key.json
chown -R interlock: "$config" /var/lib/interlock
run="setpriv --reuid interlock --regid interlock --clear-groups"
# An image of release 0.1.0 has only `interlock`.
if command -v interlock-signer >/dev/null; then set -- interlock-signer; else set -- interlock signer; fi
if [ ! -e /var/lib/interlock/enrolled ]; then
    $run "$@" enroll --config "$config"/signer.toml
    touch /var/lib/interlock/enrolled
fi
exec $run "$@" start --config "$config"/signer.toml

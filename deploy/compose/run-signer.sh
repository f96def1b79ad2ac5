#!/bin/sh
# Runs signer $SIGNER, enrolled when its volume is new.
set -eu
config=/etc/interlock
cp -r /cluster/all/signer-"$SIGNER"/. "$config"
cp /key/priv_validator_key.json "$config"/priv_validator_key.json
chmod 600 "$config"/priv_validator_key.json
chown -R interlock: "$config" /var/lib/interlock
run="setpriv --reuid interlock --regid interlock --clear-groups"
if [ ! -e /var/lib/interlock/enrolled ]; then
    $run interlock-signer enroll --config "$config"/signer.toml
    touch /var/lib/interlock/enrolled
fi
exec $run interlock-signer start --config "$config"/signer.toml

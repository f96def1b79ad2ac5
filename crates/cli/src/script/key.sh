# Moves one key to its signers. Run it on your own machine, beside operator.toml. If it fails, run it again.
# shellcheck shell=sh disable=SC2086,SC2154
usage="usage: sh $0 [--validator HOST:HOME | --key-file FILE] (--comet-rpc URL | --fenced) [options of 'key add']
       sh $0 --check [[HOST:]HOME...]"
secrets=./$name.secrets
umask 077
[ -n "$public_key" ] || [ ! -e "$0.public" ] || public_key=$(cat "$0.public")

# The key in the guard cluster: one NAME:VALUE on each line. Empty if it is not there.
record() { interlock key show --output json -- "$name" 2>/dev/null | tr -d '"' | tr -s ',{}' '\n'; }
has_holder() { record | grep '^holder:' | grep -qvx holder:null; }

# check_node HOST HOME
check_node() {
    plain "$1:$2:$public_key"
    on "$1" "grep -Eq '^ *priv_validator_laddr *= *.(tcp|unix|noise):' $2/config/config.toml" ||
        fail "the node in $1:$2 uses no signer: set its priv_validator_laddr, and restart it"
    left=$(on "$1" "grep -RlZF '$public_key' $2/config | xargs -0r grep -l '\"priv_key\"' || true")
    [ -z "$left" ] || fail "$1 still has the key, so its node could sign without Interlock: remove $left"
}

# A new validator enters the set only later.
is_well() {
    record | grep -Eqx 'health:(well|warning)' && ! record | grep '^kind:' | grep -qvx kind:not_in_set &&
        ! interlock status 2>&1 | grep -q "(key ${name}[) ]"
}

if [ "${1-}" = --check ]; then
    shift
    record | grep -qxF "$identity" || fail "the guard cluster does not answer, or $name is not added yet"
    [ $# -gt 0 ] || [ "$protocol" != cometbft ] || fail "add the home directory of the validator nodes"
    for home; do
        case $home in
            *:*) check_node "${home%:*}" "${home##*:}" ;;
            *) for signer in $signers; do host=$(host_of "signer-$signer"); check_node "$host" "$home"; done ;;
        esac
    done
    for _ in $(seq 60); do
        if is_well; then interlock key show -- "$name"; echo "$name is installed"; exit; fi
        sleep 1
    done
    interlock status || true
    fail "$name is not healthy: fix what the status shows, and repeat this command"
fi

# The other arguments stay in "$@". They state the signing history.
validator='' key_file='' rpc='' fenced=''
count=$#
while [ $count -gt 0 ]; do
    used=2
    case $1 in
        --validator) validator=${2:?$usage} ;;
        --key-file) key_file=${2:?$usage} ;;
        --comet-rpc) rpc=${2:?$usage} ;;
        --public-key) public_key=${public_key:-${2:?$usage}} ;;
        --fenced) fenced=yes used=1 ;;
        *) used=1; set -- "$@" "$1" ;;
    esac
    shift $used
    count=$((count - used))
done
[ -n "$rpc$fenced" ] || fail "$usage"
case $validator,$key_file in ,* | ?*:/*,) ;; *) fail "$usage" ;; esac
old_host=${validator%:*} old_home=${validator##*:}
old_key=$old_home/config/priv_validator_key.json

echo "1. Checking the signers"
interlock key list >/dev/null
[ -z "$(record)" ] || record | grep -qxF "$identity" || fail "the guard cluster has another key with the name $name"
# write_chain_file HOST SIGNER [OPTION]
write_chain_file() {
    apply="interlock apply interlock-keys/${keys_file##*/} --add=$name --signer $2 --chain-dir $etc/chains ${3-}"
    said=$(on "$1" "umask 022; $apply 2>&1 || test \$? = 7") || fail "on $1: $said"
}
for signer in $signers; do
    host=$(host_of "signer-$signer")
    require_owner "$host" "signer-$signer"
    [ -n "$keys_file" ] || continue
    plain "${keys_file##*/}"
    on "$host" "grep -Eq '^chain_dir *= *.($etc/)?chains[^a-z]' $etc/signer.toml" ||
        fail "add chain_dir = \"chains\" at the top of $etc/signer.toml on $host, and restart its signer"
    signer_runs "$host" || ! on "$host" systemctl is-enabled --quiet interlock-signer ||
        fail "the signer on $host does not run: start it first"
    on "$host" "mkdir -p interlock-keys $etc/chains && chown interlock: $etc/chains"
    upload "$keys_file" "$host" "interlock-keys/${keys_file##*/}"
    write_chain_file "$host" "$signer" --check
done
# Each word of $needs and of $places is SIGNER:PATH.
[ -n "$validator$key_file" ] || needs="$needs $places" places=''
for pair in $needs; do
    on "$(listed "signer-${pair%%:*}")" "$as_service test -r ${pair#*:}" ||
        fail "the service on ${pair%%:*} cannot read ${pair#*:}: put it there; for a key, give --validator or --key-file"
done

echo "2. Checking that the old signer has stopped"
mkdir -p "$secrets"
# A position counts only in the run that has read it.
forget_position() { rm -f "$secrets/validator.json" "$secrets/state.json"; }
forget_position
trap forget_position EXIT
node_has_key=
if [ -n "$validator" ]; then
    plain "$validator"
    key_file=$secrets/priv_validator_key.json
    [ -n "$threshold" ] || [ -z "$places" ] || key_file=$secrets/${places##*/}
    plain "key:$public_key"
    found=$(on "$old_host" "! test -e $old_key || grep -lF '$public_key' $old_key || test \$? = 1")
    # The node may have signed again since an earlier run, so its state is read as long as it has the key.
    if [ ! -e "$key_file" ] || [ -n "$found" ]; then
        node_has_key=yes
        case " $* " in *' --never-signed '*) new=--never-signed ;; *) new= ;; esac
        on "$old_host" "interlock key read-validator --home $old_home $new >interlock-validator.json"
        download "$old_host" interlock-validator.json "$secrets/validator.json"
        grep -qF "\"chain_id\":\"$chain_id\"" "$secrets/validator.json" || fail "$validator is no node of $chain_id"
        [ -n "$public_key" ] || public_key=$(sed 's/.*"public_key":"\([^"]*\)".*/\1/' "$secrets/validator.json")
        [ ! -e "$key_file" ] || grep -qF "$public_key" "$key_file" || fail "$key_file is of another key: move $secrets away"
        download "$old_host" "$old_key" "$key_file.part"
        grep -qF "$public_key" "$key_file.part" || { rm "$key_file.part"; fail "$old_host:$old_key is another key"; }
        chmod 600 "$key_file.part"
        sync "$key_file.part"
        # Signers may have the first copy already.
        if [ -e "$key_file" ]; then rm "$key_file.part"; else mv "$key_file.part" "$key_file"; fi
    elif [ -z "$(record)" ]; then
        fail "$validator no longer has the key, so it cannot show how far the key has signed: give --key-file $key_file in place of --validator, and the signing history until now, such as --at-height"
    fi
fi
[ -n "$public_key" ] || fail "add --public-key KEY"
[ -z "$key_file" ] || [ -f "$key_file" ] || fail "$key_file is no file"
if [ -n "$key_file" ] && grep -q '"pub_key"' "$key_file" && ! grep -qF "$public_key" "$key_file"; then
    fail "$key_file is another key"
fi
# With a holder, the chain shows the signatures of Interlock.
if [ -z "$fenced" ] && ! has_holder; then
    interlock key check-stopped --public-key "$public_key" --comet-rpc "$rpc" ||
        fail "no signer has the key yet. If the chain cannot show that the old signer stopped, make sure yourself, and add --fenced"
fi

echo "3. Giving the key to the signers"
signer_options=$(printf ' --signer %s' $signers)
if [ -n "$threshold" ] && [ -n "$key_file" ] && [ ! -e "$secrets/shares" ]; then
    rm -rf "$secrets/draft"
    said=$(interlock key-file split --key-file "$key_file" --threshold "$threshold" $signer_options --out "$secrets/draft" 2>&1) ||
        fail "$said"
    # With its name on the signer, a copy cannot be mistaken for the share of another key.
    for pair in $places; do
        [ "${pair##*/}" = share.json ] || mv "$secrets/draft/${pair%%:*}/share.json" "$secrets/draft/${pair%%:*}/${pair##*/}"
    done
    mv "$secrets/draft" "$secrets/shares"
fi
secret_of() { if [ -n "$threshold" ]; then echo "$secrets/shares/${1%%:*}/${1##*/}"; else echo "$key_file"; fi; }
for pair in $places; do require_same "$(secret_of "$pair")" "$(listed "signer-${pair%%:*}")" "${pair#*:}"; done
for pair in $places; do put "$(secret_of "$pair")" "$(listed "signer-${pair%%:*}")" "${pair#*:}"; done

echo "4. Adding the key to the guard cluster"
add() {
    [ -z "$validator" ] || set -- "$@" --validator "$secrets/validator.json"
    [ -z "$rpc" ] || set -- "$@" --comet-rpc "$rpc"
    if [ -n "$keys_file" ]; then
        interlock key add --name="$name" --from "$keys_file" "$@"
    else
        interlock key add --name="$name" --chain-id="$chain_id" --public-key "$public_key" $signer_options "$@"
    fi
}
if [ -z "$(record)" ]; then
    add "$@"
elif [ -n "$node_has_key" ] || [ -z "$validator" ] && ! add "$@" </dev/null >/dev/null 2>&1; then
    # The signing history differs from that of an earlier run.
    if [ -n "$validator" ]; then
        download "$old_host" "$old_home/data/priv_validator_state.json" "$secrets/state.json"
        set -- --state "$secrets/state.json"
    fi
    interlock key import --reason "the old signer signed during the installation" "$@" -- "$name"
fi
[ -n "$keys_file" ] || echo "$public_key" >"$0.public"
if [ -n "$node_has_key" ]; then
    # Some time has passed, and a service manager may have started the node again.
    on "$old_host" "interlock key read-validator --home $old_home $new 2>/dev/null | cmp -s - interlock-validator.json && rm $old_key" ||
        fail "the node in $validator ran again: stop it, disable its service, and repeat this command"
fi

echo "5. Starting the key"
state=$(record | grep -Ex 'state:(active|frozen|quarantined|retired)') || fail "the guard cluster does not answer: repeat this command"
for signer in $signers; do
    host=$(listed "signer-$signer")
    [ -z "$keys_file" ] || write_chain_file "$host" "$signer"
    if signer_runs "$host"; then
        on "$host" systemctl reload interlock-signer
    elif [ "$state" = state:quarantined ]; then
        echo "$name is quarantined, so $signer stays stopped: only the restore enrolls and starts it"
    else
        start_signer "$host"
    fi
done
echo "Next, connect each node to its signer. Then run: sh $0 --check HOME"
rmdir "$secrets" 2>/dev/null || echo "After that, move $secrets to offline storage."

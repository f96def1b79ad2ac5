# Brings one key to its signers, or removes it. Run it on your own machine, beside operator.toml. If it fails, run it again.
# `interlock key-task` makes each decision, and calls the functions below. Nothing else happens on your machines.
# shellcheck shell=sh disable=SC2154,SC2317
chain_file=$etc/chains/$name.toml

# The first argument of each function is a host. These functions change nothing there.

# look HOST SIGNER: prints names and values.
look() {
    on "$1" "test -e $etc && command -v interlock >/dev/null || exit 0; cd $etc || exit; printf 'package\0\0'
        for state in active enabled; do ! systemctl is-\$state --quiet interlock-signer || printf '%s\0\0' \$state; done
        for f in ca.pem signer-$2.pem signer.toml chains/*.toml; do
            [ ! -f \"\$f\" ] || { printf '%s\0' \"\$f\" && base64 -w0 <\"\$f\" && printf '\0'; } || exit; done"
}
show() { on "$1" "cat $2"; }
digest() { on "$1" "! test -e $2 || sha256sum <$2"; }
unreadable() { on "$1" "$as_service test -r $2 || echo $2"; }
# fetch HOST PATH FILE: the file is empty if the host has none.
fetch() { on "$1" "! test -e $2 || cat $2" >"$3" && sync "$3"; }
# copies HOST HOME PUBLIC_KEY
copies() { on "$1" "grep -RlZF '$3' $2/config | xargs -0r grep -l '\"priv_key\"' || true"; }
probe_signer() { on "$1" "$service key-probe signer --key=$name --config $etc/signer.toml --chain-file $chain_file.part"; }
# probe_node HOST HOME UNIT: prints the chain ID.
probe_node() { on "$1" "systemctl cat $3 >/dev/null && interlock key-probe node --home $2 --service $3"; }
# old_shares HOST PATH
old_shares() { on "$1" "! test -e $2 || interlock key-probe old-shares --file $2"; }
# read_validator HOST HOME [OPTION]
read_validator() { on "$1" "interlock key read-validator --home $2 ${3-}"; }

# These functions prepare. No signer reads a file that ends with .part.

require_program() { found=$(on "$1" "command -v interlock || true"); [ -n "$found" ] || install_package "$1"; }
give_certificate() { put_certificate . "$1" "signer-$2"; }
# give HOST FILE: from the standard input.
give() { put /dev/stdin "$1" "$etc/$2"; }
own_directory() { on "$1" "chown interlock: $etc"; }
remember() { [ "$(listed "signer-$2")" = "$1" ] || printf '\nsigner-%s %s\n' "$2" "$1" >>machines; }
# stage_secret HOST FILE PATH
stage_secret() { stage "$2" "$1" "$3"; }
stage_chain_file() {
    on "$1" "umask 022; mkdir -p $etc/chains && chown interlock: $etc/chains && cat >$chain_file.part && sync $chain_file.part"
}
# stage_node HOST CONFIG: as its owner, because root must not follow a link of the node's user.
stage_node() { on "$1" "runuser -u \$(stat -Lc %U $2) -- sh -c 'cp -p $2 $2.part && cat >$2.part && sync $2.part'"; }

# These functions stop or start something.

stop_node() { on "$1" "systemctl disable --now $2"; }
# take_key HOST HOME KEY_FILE DIGEST [OPTION]: a service manager may have started the node again.
take_key() {
    on "$1" "interlock key read-validator --home $2 ${5-} 2>/dev/null | sha256sum | grep -q ^$4 && rm $3" ||
        fail "the node in $1:$2 may have run again: stop it, disable its service, and repeat this command"
}
# activate HOST PATH...
activate() { to=$1; shift; on "$to" "for f in $*; do mv \$f.part \$f && sync \${f%/*} || exit; done"; }
# signer HOST COMMAND...
signer() { to=$1; shift; on "$to" "systemctl $* interlock-signer"; }
# switch_node HOST UNIT CONFIG
switch_node() { on "$1" "mv $3.part $3 && systemctl restart $2 && systemctl enable $2"; }
start_node() { on "$1" "systemctl enable --now $2"; }
reshare() { on "$1" "$service key-file reshare --key=$name --config $etc/signer.toml --output json"; }
# delete_old_shares HOST DIGEST_OF_COPY: only if each set of shares signs.
delete_old_shares() { on "$1" "$service key-file check-shares --key=$name --config $etc/signer.toml --wait 10 --delete-old-shares $2 >&2"; }
# delete HOST PATH...
delete() { to=$1; shift; on "$to" "rm -f $*"; }

umask 077
if [ "${1-}" = --call ]; then
    shift
    "$@"
else
    interlock key-task "$action" --script="$0" --name="$name" --chain-id="$chain_id" --signers="$signers" ${keys_file:+"--keys-file=$keys_file"} -- "$@"
fi

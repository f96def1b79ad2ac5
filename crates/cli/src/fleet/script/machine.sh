# Installs this directory on its machine. Run it on your own machine, beside interlock.deb. It is safe to repeat.
# Usage: sh install [--new-shares] [FILE[:PATH]...]    FILE: a key, share or token that the settings name as PATH
# shellcheck shell=sh disable=SC2029,SC2086,SC2154
missed=
reshare=
[ "${1-}" != --new-shares ] || { reshare=${split_keys:?this signer has no split key}; shift; }

# A replaced machine may be in other hands, so the revocations go first.
for other in $guards; do upload "$ca" "$other" "$etc/ca.pem" || missed="$missed $other"; done

# place_of FILE[:PATH]: prints the one path on the machine that it is for.
place_of() {
    places=
    for file in $files; do
        case $1 in
            *:/*) [ "/${1##*:/}" != "$file" ] || places=$file ;;
            *) [ "${1##*/}" != "${file##*/}" ] || places="${places:+$places }$file" ;;
        esac
    done
    case $places in
        '') fail "the settings name no file ${1##*:}, only: $files" ;;
        *' '*) fail "several files have the name ${1##*/}: give $1:PATH, with one of $places" ;;
    esac
    echo "$places"
}

# Check everything before the machine changes.
require_free "$here" "$host" "$data_dir"
taken=
for given in "$@"; do
    [ -f "${given%:/*}" ] || fail "${given%:/*} is no file"
    place=$(place_of "$given")
    case "$taken " in *" $place "*) fail "two of your files are for $place: give only one" ;; esac
    taken="$taken $place"
    require_same "${given%:/*}" "$host" "$place"
done
for file in $files; do
    case "$taken " in *" $file "*) continue ;; esac
    case "${reshare:+ $shares }" in *" $file "*) continue ;; esac
    on "$host" "test -e $file" || fail "add your copy of ${file##*/} to this command; for a share, or add --new-shares"
done

install_files "$here" "$host" "$ca"
for owner in $owners; do [ "$(listed "$owner")" = "$host" ] || printf '\n%s %s\n' "$owner" "$host" >>machines; done
for given in "$@"; do put "${given%:/*}" "$host" "$(place_of "$given")"; done

if [ -n "$data_dir" ] && ! on "$host" "test -e $data_dir/identity"; then
    if [ -n "$backup" ]; then
        put "$backup" "$host" "$etc/restore.backup"
        echo "next, on $host: interlock restore $etc/restore.backup --config $etc/node.toml"
        exit
    fi
    on "$host" "$service node format --join --config $etc/node.toml"
fi
[ -z "$data_dir" ] || on "$host" "chown -R interlock: $data_dir && systemctl enable --now interlock-node"
[ -z "$join" ] || interlock cluster $join --config "$operator"

for other in ${old_address:+$cosigners}; do
    on "$other" "sed -i 's/\"$(echo "$old_address" | tr '[]' ..)\"/\"$new_address\"/' $etc/signer.toml &&
        grep -qF '$new_address' $etc/signer.toml && systemctl restart interlock-signer" || missed="$missed $other"
done
if [ -n "$reshare" ]; then
    for other in $cosigners; do on "$other" true || fail "new shares need all signers, and $other does not answer"; done
    # After an error too: if no new shares were made, the old ones sign again.
    start() { for other in $cosigners; do on "$other" systemctl start interlock-signer || missed="$missed $other"; done; }
    trap 'start; hang_up' EXIT
    announce --for 15m --reason "new shares" --config "$operator" -- $reshare
    for other in $host $cosigners; do on "$other" systemctl stop interlock-signer; done
    for key in $reshare; do
        made=$(for other in $host $cosigners; do
            on "$other" "$service key-file reshare --key=$key --config $etc/signer.toml" || echo fingerprint failed &
        done)
        echo "$made"
        case $(echo "$made" | grep ^fingerprint | sort -u) in
            *failed* | *fingerprint*fingerprint*) fail "the new shares of $key are not complete: repeat this command" ;;
        esac
    done
    trap hang_up EXIT && start
    announce --for 2m --reason "new shares" --config "$operator" -- $reshare
    echo "the old shares of $reshare are still on the signers: see 'Delete the old shares' in docs/operating/split-keys.md"
fi
if [ -n "$has_keys" ] && ! signer_runs "$host"; then start_signer "$host"; fi
[ -z "$missed" ] || fail "$host is installed, but these machines were not updated:$missed. Repeat this command"
echo "$host is installed. Delete $here: it has the keys of its certificates"

# Installs all machines of a new cluster, and starts its guard nodes. If it fails, run it again.
# Usage, on your own machine, beside interlock.deb and the files of an operator: sh install
# shellcheck shell=sh disable=SC2154
[ $# = 0 ] || fail "this script takes no arguments"
# A guard node that has lost its data must never be formatted as its old self.
[ ! -e "$here/installed" ] || { echo "already installed; to replace a machine, use 'interlock setup --like'"; exit; }
[ -f interlock.deb ] || fail "copy the package of Interlock to this directory, as interlock.deb"
cmp -s ca.pem "$here/authority/ca.pem" || fail "copy the files of $here/operator-NAME to this directory"

plain "$data_dir"

# Each word of $directories is OWNER:DIRECTORY.
for pair in $directories; do
    host=$(host_of "${pair%:*}")
    require_free "$here/${pair#*:}" "$host" "$data_dir"
done

for pair in $directories; do
    host=$(host_of "${pair%:*}")
    install_files "$here/${pair#*:}" "$host" "$here/authority/ca.pem"
    [ -e "$here/${pair#*:}/node.toml" ] || continue
    on "$host" "test -e $data_dir/identity || $service node format --config $etc/node.toml"
    on "$host" systemctl enable --now interlock-node
done

interlock cluster status --wait 60 >/dev/null
touch "$here/installed"
echo "all machines are installed, and the guard nodes have a leader"

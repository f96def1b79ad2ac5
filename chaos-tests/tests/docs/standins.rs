//! Replacements for the system programs that the pages use.
//!
//! `ssh` and `systemctl` send a request to the test, which knows the hosts. The others are short shell scripts. The
//! directory of these stand-ins comes first in the search path.
//!
//! They accept only the commands of the pages, and follow no source. Unlike the real programs, they ignore the owners
//! of files and the settings of units.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

/// Writes a request for the test, and waits for its answer. The names of hosts and the paths come from the environment.
/// With `FAIL_AT`, the call of that number fails. With `FAIL_ON`, each call with that text fails.
const ASK: &str = r#"
count() { flock 4 && echo >&4 && wc -l < "$ROOT/calls"; }
if [ -n "${FAIL_AT-}" ] && [ "$(count 4>> "$ROOT/calls")" = "$FAIL_AT" ]; then
    echo "Connection closed" >&2; exit 255
fi
case "$*" in *"${FAIL_ON-no failure}"*) echo "Connection closed" >&2; exit 255;; esac
question="$QUESTIONS/$$"
case "$*" in *'cat >'* | *'tar -xf -'* | *' tee '*) cat;; esac > "$question.input"
mkfifo "$question.status"
exec 3<> "$question.status"
{ printf '%s\0' "$HOST" "${0##*/}" "$@"; } > "$question.new"
mv "$question.new" "$question.asked"
read -r status <&3
cat "$question.output"
[ ! -e "$question.errors" ] || cat "$question.errors" >&2
[ ! -s "$question.input" ] || move-paths "${1#*@}"
rm "$question".*
exit "$status"
"#;

/// With the file `ssh-user`, the configuration names that user, and no host accepts root. `ssh-calls` gets each call.
const SSH: &str = r#"#!/bin/sh
[ "$1" != -G ] || { echo "user $(cat "$ROOT/ssh-user" 2>/dev/null || echo root)"; exit; }
while :; do case $1 in -T) shift;; -o) shift 2;; *) break;; esac; done
printf 'ssh %s\n' "$*" >> "$ROOT/ssh-calls"
[ ! -e "$ROOT/ssh-user" ] || case $1 in root@*) echo "Permission denied" >&2; exit 255;; esac
"#;

/// The nodes of the toy chain always run.
const SYSTEMCTL: &str = "#!/bin/sh\ncase $* in *interlock-*) ;; *' junod' | *' my-chain') exit;; *) echo no such unit >&2; exit 1;; esac";
const SUDO: &str = "#!/bin/sh\ncase $1 in -n*) shift;; -u) shift 2;; esac\nHOME=$ROOT exec \"$@\"\n";

/// Configurations in a host's directory contain the paths of that directory.
const MOVE_PATHS: &str = r#"#!/bin/sh
find "$ROOTS/$1/etc" -name '*.toml*' -exec sed -i -e "s|\"/var/lib|\"$ROOTS/$1/var/lib|" \
    -e "s|\"$ROOTS/[0-9.]*/|\"$ROOTS/$1/|" {} + 2>/dev/null || true
"#;

/// `scp FILE ADDRESS:`
const SCP: &str = "#!/bin/sh\nexec cp \"$1\" \"$ROOTS/${2%:}/\"\n";

/// `cargo xtask packages` tests the package. Here, its directories are enough.
const APT_GET: &str = r#"#!/bin/sh
set -eu
[ "$1 $2" = "install -y" ] && [ -e "$3" ]
mkdir -p "$ROOT/etc/interlock" "$ROOT/var/lib/interlock"
"#;

/// Copies the configurations of a host, without the directory above its paths.
const RSYNC: &str = r#"#!/bin/sh
set -eu
[ "$1 $2 $3 $4 $5 $6 $7 $8 $9" = "-rm --include */ --include *.toml --exclude * --rsync-path sudo rsync" ]
from=${10}; root="$ROOTS/${from%%:*}"; to="$PWD/${11}"
cd "$root${from#*:}"
for file in $(find . -name '*.toml'); do mkdir -p "$to/${file%/*}"; sed "s|$root||" "$file" > "$to/$file"; done
"#;

/// `ssh` removes the directory of a host from the paths in its output, but cannot see encoded ones.
const BASE64: &str = "#!/bin/sh\nsed \"s|$ROOT||g\" | command -p base64 \"$@\"\n";

/// The test has only one user.
const RUNUSER: &str = "#!/bin/sh\n[ \"$1 $3\" = \"-u --\" ] || exit 2\nshift 3\nexec \"$@\"\n";
const CHOWN: &str = "#!/bin/sh\nexit 0\n";

/// Writes the stand-ins into `directory`, together with `interlock`.
pub(crate) fn write(directory: &Path, program: &Path) {
    fs::create_dir(directory).unwrap();
    for (name, text) in [
        ("ssh", &*format!("{SSH}{ASK}")),
        ("systemctl", &format!("{SYSTEMCTL}{ASK}")),
        ("sudo", SUDO),
        ("move-paths", MOVE_PATHS),
        ("scp", SCP),
        ("rsync", RSYNC),
        ("base64", BASE64),
        ("apt-get", APT_GET),
        ("runuser", RUNUSER),
        ("chown", CHOWN),
    ] {
        let path = directory.join(name);
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    }
    std::os::unix::fs::symlink(program, directory.join("interlock")).unwrap();
}

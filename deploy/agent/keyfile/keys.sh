# shellcheck shell=sh
# Keeps the key with stake away from the follower. The scripts of keyfile read this file as shell, and set $conf.

# Present after the follower has shown the identity with stake. It outlasts a reboot, because the mistake does.
# shellcheck disable=SC2154 # see the first comment
blocked=$conf.blocked

digests() { [ -z "$1" ] || find -L "$1" -type f -size +0 -exec sha256sum {} + | cut -d ' ' -f 1; }

require_safe_follower() {
  [ ! -e "$blocked" ] || fail "the follower had the identity with stake: correct $conf, then remove $blocked"
  staked=$(digests "$VALIDATOR_KEY")
  [ -n "$staked" ] || fail "$VALIDATOR_KEY has no key: correct VALIDATOR_KEY in $conf"
  ! digests "${FOLLOWER_KEY:-}" | grep -q -F "$staked" ||
    fail "$FOLLOWER_KEY has a copy of a file in $VALIDATOR_KEY: give the follower its own key"

  if [ -n "${PLACE:-}" ]; then
    [ -L "$PLACE" ] || [ ! -e "$PLACE" ] || fail "$PLACE is no link, so it is kept: move the key away from there"
  else
    # shellcheck disable=SC2016 # the name of the variable
    case $COMMAND in
      *'$KEY'* | *'${KEY}'*) ;;
      *) fail "COMMAND does not use \$KEY, so both nodes would have one key: use it, or set PLACE in $conf" ;;
    esac
  fi

  case "${FOLLOWER_COMMAND:-$COMMAND} " in
    *VALIDATOR_KEY* | *"${VALIDATOR_KEY%/}"[/[:space:]\"\']*)
      fail "the command of the follower names the key with stake: use \$KEY in $conf" ;;
  esac
}

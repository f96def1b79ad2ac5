#!/bin/sh
# Makes a container what an operator has before Interlock. /world has the files of the test.
set -eu
case $1 in
user) # NAME [JUMP_HOST]: a person in the office, who is `deploy` on other hosts.
    useradd --create-home --key HOME_MODE=0700 "$2"
    cd "$(getent passwd "$2" | cut -d: -f6)"
    mkdir .ssh
    ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
    echo "* $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >.ssh/known_hosts
    printf 'User deploy\nBatchMode yes\nKexAlgorithms curve25519-sha256\n' >.ssh/config
    [ -z "${3-}" ] || printf 'Host * !%s\nProxyJump %s\n' "$3" "$3" >>.ssh/config
    chown -R "$2:" .ssh
    ln -s /world/interlock_*.deb interlock.deb
    cat .ssh/id_ed25519.pub
    ;;
host) # AUTHORIZED_KEY: only its owner can log in, and never as root.
    useradd --create-home --shell /bin/bash deploy
    mkdir ~deploy/.ssh
    echo "$2" >~deploy/.ssh/authorized_keys
    printf 'Defaults umask=0077, !fqdn\ndeploy ALL=(ALL) NOPASSWD: ALL\n' >/etc/sudoers.d/deploy
    printf 'PermitRootLogin no\nPasswordAuthentication no\n' >/etc/ssh/sshd_config.d/hardened.conf
    echo "127.0.0.1 localhost $(hostname)" >/etc/hosts
    systemctl restart ssh
    ;;
node) # CHAIN NUMBER
    useradd --system "$2"
    cp -r "/world/$2/node$3" "/var/lib/$2"
    chown -R "$2:" "/var/lib/$2"
    chmod 700 "/var/lib/$2"
    cat >"/etc/systemd/system/$2d.service" <<END
[Unit]
StartLimitIntervalSec=0
[Service]
User=$2
ExecStart=/world/cometbft start --home /var/lib/$2 --proxy_app kvstore
Restart=always
RestartSec=1
[Install]
WantedBy=multi-user.target
END
    systemctl enable --now "$2d"
    ;;
esac

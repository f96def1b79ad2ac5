# A key with a wrong chain file cannot start again. So the command `interlock_check` first tries the new files, on a
# copy of the configuration.
- name: Write the chain files
  ansible.builtin.shell:
    cmd: |
      set -eu
      umask 022
      apply() { interlock apply "$KEYS" --signer "$SIGNER" --chain-dir "$@"; }
      apply chains --check >/dev/null 2>&1 && exit 0
      if [ -n "$CHECK" ]; then
          trap 'rm -rf chains.next signer.next.toml' EXIT
          rm -rf chains.next
          cp -a chains chains.next
          cp -a "$CONFIG" signer.next.toml
          sed -i 's/^chain_dir *=.*/chain_dir = "chains.next"/' signer.next.toml
          apply chains.next >/dev/null
          runuser -u interlock -- interlock $CHECK /etc/interlock/signer.next.toml >&2
      fi
      apply chains
    chdir: /etc/interlock
  environment:
    KEYS: "{{ interlock_keys_copy }}"
    SIGNER: "{{ inventory_hostname }}"
    CONFIG: "{{ interlock_config }}"
    CHECK: "{{ '' if watermarks.matched == 0 or interlock_signer_has_credentials | bool else interlock_check }}"
  register: chain_files
  changed_when: chain_files.stdout | length > 0
  failed_when: chain_files.rc != 0 and not interlock_tries_again | default(false) | bool

# The first Tezos or generic key and its section in signer.toml are valid only together, and that section needs a restart.
# So the signer stops, enrolls the new keys, and starts again. This comes before each other restart.
- name: Look for changed Tezos and generic keys
  ansible.builtin.shell:
    cmd: |
      set -eu
      umask 022
      others() { find "$1" -name '*.toml' -exec grep -Eq '^protocol = "(tezos|generic)"' {} \; -execdir sha256sum {} \; | sort; }
      rm -rf chains.next
      cp -a chains chains.next
      interlock apply "$KEYS" --signer "$SIGNER" --chain-dir chains.next >/dev/null
      if [ "$(others chains)" = "$(others chains.next)" ]; then
          rm -r chains.next
          exit 0
      fi
      if grep -rq '^protocol = "generic"' chains.next && ! grep -Eq '^[[ ]*generic *[].=]' "$CONFIG"; then
          echo "A generic key needs the section [generic] in signer.toml: add it." >&2
          exit 1
      fi
      cp -a "$CONFIG" signer.next.toml
      sed -i 's/^chain_dir *=.*/chain_dir = "chains.next"/' signer.next.toml
      echo "new keys:"
      for file in chains.next/*.toml; do
          [ -e "chains/${file##*/}" ] || basename "$file" .toml
      done
    chdir: /etc/interlock
  environment:
    KEYS: "{{ interlock_keys_copy }}"
    SIGNER: "{{ inventory_hostname }}"
    CONFIG: "{{ interlock_config }}"
  register: other_keys
  changed_when: other_keys.stdout | length > 0

- name: Change them with a restart
  when: other_keys is changed
  vars:
    interlock_next: /etc/interlock/signer.next.toml
    interlock_findings: "{{ next_examined.stdout | from_json }}"
    interlock_wrong: "{{ interlock_findings | selectattr('result', 'eq', 'WRONG') | list }}"
    interlock_unenrolled: >-
      {{ interlock_wrong | selectattr('check', 'eq', 'watermark') | selectattr('about', 'in', other_keys.stdout_lines[1:])
      | selectattr('fix', 'search', 'signer enroll') | list }}
    interlock_obstacles: >-
      {{ interlock_wrong | reject('in', interlock_unenrolled) | list
      + interlock_findings | selectattr('message', 'match', 'not compared') | list }}
  block:
    - name: Compare the keys with their files and with the guard cluster
      ansible.builtin.command:
        argv: [runuser, -u, interlock, --, interlock, signer, doctor, --output=json, --config, "{{ interlock_next }}"]
      register: next_examined
      changed_when: false
      failed_when: next_examined.stdout is not match('[[]')

    # An enrollment would also give a new local watermark to a key that has lost its own.
    - name: See that only the enrollment of the new keys is missing
      ansible.builtin.assert:
        that: interlock_obstacles | length == 0
        fail_msg: "No key was changed: {{ interlock_obstacles | to_json }}"
        quiet: true

    - name: Stop the signer
      ansible.builtin.systemd:
        name: interlock-signer
        state: stopped
      register: stopped
      when: interlock_service | bool

    - name: Enroll the new keys
      ansible.builtin.command:
        argv: [runuser, -u, interlock, --, interlock, signer, enroll, --config, "{{ interlock_next }}"]
      changed_when: true
      when: interlock_unenrolled | length > 0

    - name: Give it the enrolled keys
      ansible.builtin.import_tasks: chain_files.yml
      vars:
        interlock_check: signer doctor --offline --config

  always:
    - name: Start the signer again, also after a failure
      ansible.builtin.systemd:
        name: interlock-signer
        state: started
        daemon_reload: true
      when: stopped | default({}) is changed

    - name: Remove the copy of the configuration
      ansible.builtin.file:
        path: "{{ item }}"
        state: absent
      loop: ["{{ interlock_next }}", /etc/interlock/chains.next]

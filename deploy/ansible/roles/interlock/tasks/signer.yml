# The operator brings keys and shares. Only the program knows which files each kind of key needs.

# If a guard node on the same machine has installed a new package, the signer needs a restart too.
- name: Note the package of the signer
  ansible.builtin.copy:
    content: "{{ package.checksum }}\n"
    dest: /var/cache/interlock-signer.sha1
    mode: "0644"
  notify: "{{ interlock_handler }}"

# An enrollment that failed leaves the directory without them.
- name: Look for local watermarks
  ansible.builtin.find:
    paths: "{{ [interlock_data] if data.stat.exists else [] }}"
    patterns: ["*.watermark", validators.journal]
  register: watermarks
  tags: [interlock_wait]

- name: Prepare the signer for the keys file
  when: interlock_keys | length > 0
  block:
    - name: See that the signer reads chain files
      ansible.builtin.assert:
        that: interlock_signer_toml is search('(?m)^chain_dir *= *.chains. *(#|$)')
        fail_msg: >-
          Write chain_dir = "chains" into the first line of
          {{ interlock_config if interlock_is_listed else interlock_source ~ '/signer.toml' }}.
        quiet: true

    - name: Create the directory for chain files
      ansible.builtin.file:
        path: /etc/interlock/chains
        state: directory
        mode: "0755"

    - name: Create the directory for the keys files of teams
      ansible.builtin.file:
        path: "{{ interlock_keys_copy | dirname }}"
        state: directory
        mode: "0755"
      when: interlock_is_listed

    - name: Copy the keys file
      ansible.builtin.copy:
        src: "{{ interlock_keys }}"
        dest: "{{ interlock_keys_copy }}"
        mode: "0644"

    - name: Change the keys that a reload cannot change
      ansible.builtin.include_tasks: restart_keys.yml
      when: watermarks.matched > 0 and not interlock_signer_has_credentials | bool

    # A restart needs enrolled keys. Other changes wait for the reload below.
    - name: Give it the keys with which it starts
      ansible.builtin.import_tasks: chain_files.yml
      vars:
        interlock_check: signer doctor --offline --config
        interlock_tries_again: "{{ watermarks.matched > 0 }}"
      when: watermarks.matched == 0 or configuration is changed and not interlock_signer_has_credentials | bool

- name: Check the configuration and the keys of the signer
  ansible.builtin.command:
    argv: [runuser, -u, interlock, --, interlock, config, check, --signer, "{{ interlock_config }}"]
  register: checked
  changed_when: false
  # A new signer may still lack its key files, or its [[key]] sections.
  failed_when:
    - checked.rc != 0
    - watermarks.matched > 0 or checked.stderr is not search('os error 2[)]| 0 keys are configured')
  when: not interlock_signer_has_credentials | bool

- name: Enroll the signer, once
  ansible.builtin.command:
    argv: [runuser, -u, interlock, --, interlock, signer, enroll, --config, "{{ interlock_config }}"]
  register: enrollment
  changed_when: enrollment.rc == 0
  # Only this command reads the folders of Ethereum keys.
  failed_when: enrollment.rc != 0 and 'os error 2)' not in enrollment.stderr
  when: checked.rc | default(none) == 0 and watermarks.matched == 0 and found | default(false) | bool

- name: Note whether the signer has its keys
  ansible.builtin.set_fact:
    interlock_has_keys: "{{ checked.rc | default(none) == 0 and enrollment.rc | default(0) == 0 }}"

- name: Report why the signer does not start
  ansible.builtin.debug:
    msg: >-
      This signer is not enrolled yet:
      {{ enrollment.stderr | default(checked.stderr | default('enroll it as docs/operating/key-stores.md shows')) }}
  when: watermarks.matched == 0 and not interlock_has_keys

# One key that is not enrolled would keep the signer from starting, with all its other keys.
- name: See that every key of the signer is enrolled (docs/operating/keys.md)
  ansible.builtin.command:
    argv: [runuser, -u, interlock, --, interlock, signer, doctor, --offline, --config, "{{ interlock_config }}"]
  changed_when: false
  when: interlock_has_keys and enrollment is not changed

- name: Restart the signer after a change
  ansible.builtin.meta: flush_handlers

- name: Enable and start the signer
  ansible.builtin.systemd:
    name: interlock-signer
    enabled: true
    state: started
    daemon_reload: true
  when: interlock_has_keys and interlock_service | bool

# A key may not be able to spare two signers at once. This does not wait for all of /readyz: the validator node of this
# signer may be down, and its cosigners may start only after it.
- name: Wait until the signer reaches the guard cluster
  ansible.builtin.uri:
    url: "http://{{ interlock_signer_http[0] | replace('0.0.0.0', '127.0.0.1') | replace('[::]', '[::1]') }}/readyz?verbose"
    status_code: [200, 503]
    return_content: true
    use_proxy: false
  register: ready
  until: ready.status == 200 or ready.content | default('') is search('[+]] guard_connected')
  retries: "{{ interlock_ready_seconds }}"
  delay: 1
  when: interlock_service | bool and watermarks.matched > 0 and interlock_signer_http | length > 0
  tags: [interlock_wait]

- name: Change the keys of the running signer
  when: interlock_keys | length > 0 and watermarks.matched > 0
  block:
    - name: Give it the keys of the keys file
      ansible.builtin.import_tasks: chain_files.yml
      vars:
        interlock_check: config check --signer

    - name: Reload the signer
      ansible.builtin.systemd:
        name: interlock-signer
        state: reloaded
      when: chain_files is changed and interlock_service | bool

    - name: Wait until the reload has enrolled every key
      ansible.builtin.command:
        argv: [runuser, -u, interlock, --, interlock, signer, doctor, --offline, --config, "{{ interlock_config }}"]
      changed_when: false
      register: examined
      until: examined.rc == 0
      retries: "{{ interlock_ready_seconds }}"
      delay: 1
      when: chain_files is changed and not interlock_signer_has_credentials | bool

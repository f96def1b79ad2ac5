- name: Install the package, the certificates and the configuration
  ansible.builtin.import_role:
    name: interlock
    tasks_from: files
  vars:
    interlock_part: agent
    # It runs as root, so nobody else may change what it reads.
    interlock_owner: root
    interlock_handler: Restart the agent

# Hooks and program are then of one release. dpkg itself leaves these files out where it installs no documentation.
- name: Unpack the hooks of the package
  ansible.builtin.shell:
    cmd: |
      set -eu
      files={{ interlock_agent_unpacked }}
      rm -rf "$files"
      mkdir -p "$files"
      dpkg-deb --fsys-tarfile /var/cache/interlock.deb |
        tar --extract --directory "$files" --strip-components=7 ./usr/share/doc/interlock/examples/agent
      mkdir "$files/hooks"
      for part in common solana.sh {{ interlock_agent_chain }}; do
        [ ! -e "$files/$part" ] || mv "$files/$part" "$files/hooks"
      done
      find "$files/hooks" -type f ! -name '*.sh' -delete
  changed_when: false

- name: Install the hooks
  ansible.builtin.copy:
    src: "{{ interlock_agent_unpacked }}/hooks/"
    dest: /etc/interlock/
    remote_src: true
    owner: root
    group: root
    mode: "0755"
    directory_mode: "0755"

- name: Install your settings and hooks
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: "/etc/interlock/{{ interlock_agent_chain }}/"
    owner: root
    group: root
    mode: preserve
  loop: "{{ query('fileglob', interlock_agent_files ~ '/*.conf', interlock_agent_files ~ '/*.sh') }}"

- name: Install your units
  ansible.builtin.copy:
    src: "{{ item }}"
    dest: /etc/systemd/system/
    owner: root
    group: root
    mode: "0644"
  loop: "{{ query('fileglob', interlock_agent_files ~ '/*.service') }}"

- name: Install the agent's unit
  ansible.builtin.copy:
    src: "{{ interlock_agent_unpacked }}/interlock-agent.service"
    dest: /etc/systemd/system/
    remote_src: true
    owner: root
    group: root
    mode: "0644"
  notify: Restart the agent

- name: Create the agent's directory
  ansible.builtin.file:
    path: /var/lib/interlock-agent
    state: directory
    owner: root
    group: root
    mode: "0700"

- name: Look for the files that the hooks need
  ansible.builtin.shell:
    cmd: |
      grep -v '^ *#' /etc/interlock/agent.toml | grep -o '"/etc/interlock/[^"]*"' | tr -d '"' | sort -u |
        while read -r file; do [ -e "$file" ] || echo "$file"; done
  register: interlock_agent_missing
  changed_when: false

- name: Refuse an agent whose hooks would fail
  ansible.builtin.fail:
    msg: >-
      agent.toml names files that are not there: {{ interlock_agent_missing.stdout_lines | join(', ') }}. Put them into
      {{ interlock_agent_files }} on the machine that runs Ansible. deploy/agent/{{ interlock_agent_chain }} has a .conf to adapt.
  when: interlock_agent_missing.stdout | length > 0

- name: Check the configuration
  ansible.builtin.command:
    argv: [interlock, agent, check, --config, /etc/interlock/agent.toml]
  changed_when: false

- name: Restart now what has changed
  ansible.builtin.meta: flush_handlers

- name: Enable and start the agent
  ansible.builtin.systemd:
    name: interlock-agent
    enabled: true
    state: started
    daemon_reload: true
  when: interlock_agent_start | bool and interlock_service | bool

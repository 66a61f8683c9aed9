---
- name: Stop after another host's failure
  ansible.builtin.fail:
    msg: not updated, because {{ _hale_unfinished | join(', ') }} failed
  vars:
    _hale_unfinished: >-
      {{ ansible_play_hosts_all | map('extract', hostvars) | map(attribute='_hale_pending', default='') | select | list }}
  when: _hale_unfinished | length > 0

# Files that differ from the record may hold an environment that the node has not loaded.
- name: Hold back other updates until this node is ready
  ansible.builtin.set_fact:
    _hale_pending: "{{ inventory_hostname }}"
    _hale_is_reloaded: false
    _hale_may_reload: >-
      {{ _hale_state.record == _hale_record and _hale_env_file is not changed
         and _hale_state.status.ready and _hale_state.status.config.reloads is defined }}

- name: Install and configure Hale
  ansible.builtin.import_tasks: install.yml

- name: Find out whether the package has restarted the node
  ansible.builtin.command:
    argv: [systemctl, show, --value, --property=MainPID, hale.service]
  register: _hale_pid
  changed_when: false

- name: Reload the node
  ansible.builtin.include_tasks: reload.yml
  when: _hale_may_reload | bool

- name: Stop the node
  ansible.builtin.systemd:
    name: hale.service
    state: stopped
  when:
    - not _hale_is_reloaded | bool
    - _hale_pid.stdout | int == _hale_state.pid or _hale_has_new_settings | bool

- name: Make sure that the node runs
  ansible.builtin.import_tasks: start.yml

---
- name: Stop after another host's failure
  ansible.builtin.fail:
    msg: not updated, because {{ _hale_unfinished | join(', ') }} failed
  vars:
    _hale_unfinished: >-
      {{ ansible_play_hosts_all | map('extract', hostvars) | map(attribute='_hale_pending', default='') | select | list }}
  when: _hale_unfinished | length > 0

- name: Hold back other updates until this node is ready
  ansible.builtin.set_fact:
    _hale_pending: "{{ inventory_hostname }}"

- name: Install and configure Hale
  ansible.builtin.import_tasks: install.yml

- name: Find out whether the package has restarted the node
  ansible.builtin.command:
    argv: [systemctl, show, --value, --property=MainPID, hale.service]
  register: _hale_pid
  changed_when: false

- name: Stop the node
  ansible.builtin.systemd:
    name: hale.service
    state: stopped
  when: _hale_pid.stdout | int == _hale_state.pid or _hale_toml_file is changed or _hale_env_file is changed

- name: Start the node again
  ansible.builtin.import_tasks: start.yml

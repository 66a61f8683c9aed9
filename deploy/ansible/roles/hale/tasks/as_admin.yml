---
# Runs each argument list of _hale_commands once, on a ready member. Sets _hale_results.
- name: Choose a ready member
  ansible.builtin.set_fact:
    _hale_delegate: >-
      {{ (_hale_play + _hale_outside) | selectattr('state.kind', 'eq', 'member')
         | selectattr('state.status.ready') | map(attribute='host') | first | default('') }}
  run_once: true

- name: Require a ready member and an admin's token
  ansible.builtin.fail:
    msg: >-
      cannot run `hale {{ _hale_commands[0][:2] | join(' ') }}`:
      {{ 'no member is ready; check `hale status` on one' if not _hale_delegate
         else 'set hale_admin_token, or put the token in ' ~ _hale_admin_token_file }}
  when: _hale_delegate | length == 0 or _hale_admin_token | length == 0
  run_once: true

# Ansible passes `environment` on a command line, which sudo logs and other users can see.
- name: Run hale as the admin
  ansible.builtin.shell:
    cmd: >-
      HALE_TOKEN=$(cat) /usr/bin/hale {{ item | map('quote') | join(' ') }}
      --json --data-dir {{ hale_data_dir | quote }}
    stdin: "{{ _hale_admin_token }}"
  loop: "{{ _hale_commands }}"
  # Ansible evaluates this even if it skips the task.
  delegate_to: "{{ _hale_delegate | default(inventory_hostname) }}"
  register: _hale_results
  run_once: true
  check_mode: false
  changed_when: item[1] != 'ls'
  failed_when: false
  no_log: true

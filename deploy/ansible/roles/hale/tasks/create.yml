---
- name: Prepare to store the admin's token
  ansible.builtin.import_tasks: tokens_dir.yml

- name: Run hale init
  ansible.builtin.command:
    argv: [/usr/bin/hale, init, --config=/etc/hale/hale.toml, "--admin={{ hale_admin }}", --json]
  register: _hale_init
  changed_when: true
  failed_when: false
  no_log: true

- name: Report why hale init failed
  ansible.builtin.fail:
    msg: "{{ _hale_init | hale_error }}"
  when: _hale_init.rc | default(1) != 0

- name: Store the admin's token on the controller
  ansible.builtin.copy:
    content: "{{ (_hale_init.stdout | from_json).admin.token }}\n"
    dest: "{{ _hale_admin_token_file }}"
    mode: "0600"
  delegate_to: localhost
  become: false
  diff: false
  no_log: true

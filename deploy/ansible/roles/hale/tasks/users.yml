---
- name: Find the missing users
  when: _hale_exists or not ansible_check_mode
  block:
    - name: List the users
      ansible.builtin.import_tasks: as_admin.yml
      vars:
        _hale_commands: [[user, ls]]

    - name: Check the list
      ansible.builtin.import_tasks: report_errors.yml

- name: Report the missing users
  ansible.builtin.set_fact:
    _hale_missing_users: "{{ _hale_missing }}"
  vars:
    _hale_listed: "{{ _hale_results.results[0].stdout | default('[]') | from_json | map(attribute='name') | list }}"
    _hale_missing: "{{ hale_users | rejectattr('name', 'in', _hale_listed) | list }}"
  changed_when: _hale_missing | length > 0
  run_once: true

- name: Add the missing users
  when: _hale_missing_users | length > 0 and not ansible_check_mode
  block:
    - name: Prepare to store their tokens
      ansible.builtin.import_tasks: tokens_dir.yml

    - name: Run hale user add
      ansible.builtin.import_tasks: as_admin.yml
      vars:
        _hale_commands: "{{ _hale_missing_users | map('hale_user_add') | list }}"

    - name: Store their tokens on the controller
      ansible.builtin.copy:
        content: "{{ item.token }}\n"
        dest: "{{ hale_tokens_dir }}/{{ item.name }}.token"
        mode: "0600"
      loop: "{{ _hale_results.results | selectattr('rc', 'eq', 0) | map(attribute='stdout') | map('from_json') | list }}"
      delegate_to: localhost
      become: false
      run_once: true
      diff: false
      no_log: true

    - name: Check the additions
      ansible.builtin.import_tasks: report_errors.yml

---
- name: Create a join token
  ansible.builtin.import_tasks: as_admin.yml
  vars:
    _hale_joining: "{{ ansible_play_batch | map('extract', hostvars, '_hale_step') | select('eq', 'join') | list }}"
    _hale_commands:
      - [token, create, "--uses={{ _hale_joining | length }}", --ttl=1h]

- name: Check the join token
  ansible.builtin.import_tasks: report_errors.yml

- name: Join with the token
  block:
    - name: Write the join token
      ansible.builtin.copy:
        content: "{{ (_hale_results.results[0].stdout | from_json).token }}"
        dest: "{{ _hale_join_token_file }}"
        owner: root
        mode: "0600"
      diff: false
      no_log: true

    - name: Start the new node
      ansible.builtin.import_tasks: start.yml
  always:
    - name: Remove the join token
      ansible.builtin.file:
        path: "{{ _hale_join_token_file }}"
        state: absent
      diff: false

    - name: Stop a node that has not joined
      ansible.builtin.systemd:
        name: hale.service
        state: stopped
      when: _hale_state.kind != 'member'

    - name: Note the join token's ID
      ansible.builtin.set_fact:
        _hale_join_token_id: "{{ (_hale_results.results[0].stdout | from_json).view.id }}"
      run_once: true

    - name: Revoke the join token
      ansible.builtin.import_tasks: as_admin.yml
      vars:
        _hale_commands:
          - [token, revoke, "{{ _hale_join_token_id }}"]

    - name: Check the revocation
      ansible.builtin.import_tasks: report_errors.yml

---
- name: Start the node
  ansible.builtin.systemd:
    name: hale.service
    state: started
    daemon_reload: true
    no_block: true

- name: Wait for the node
  ansible.builtin.import_tasks: wait.yml

- name: Record the files that the node runs with
  ansible.builtin.copy:
    content: "{{ _hale_record | to_nice_json }}\n"
    dest: /etc/hale/ansible.json
    owner: root
    mode: "0644"
  diff: false

- name: Let the next update begin
  ansible.builtin.set_fact:
    _hale_pending: ""

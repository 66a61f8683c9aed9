---
# A token is shown only once, so this runs before the command that creates one.
- name: Create the directory for tokens
  ansible.builtin.file:
    path: "{{ hale_tokens_dir }}"
    state: directory
    mode: "0700"
  delegate_to: localhost
  become: false
  run_once: true

- name: Keep the tokens out of Git
  ansible.builtin.copy:
    content: "*\n"
    dest: "{{ hale_tokens_dir }}/.gitignore"
    mode: "0600"
  delegate_to: localhost
  become: false
  run_once: true

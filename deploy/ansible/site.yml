---
- name: Install Hale and form a cluster
  hosts: hale
  become: true
  gather_facts: false
  roles:
    - hale

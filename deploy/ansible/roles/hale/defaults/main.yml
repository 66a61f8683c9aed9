---
# deploy/ansible/README.md and meta/argument_specs.yml describe these variables.

# A file on the controller. Set exactly one.
hale_package: ""
hale_binary: ""

# The inventory group with all hosts of one cluster.
hale_group: hale
# The IP address at which the other hosts reach this one. Empty lets Hale choose.
hale_address: ""
# HOST:PORT of members to join through. Empty means the group's first 3 hosts.
hale_seeds: []
hale_data_dir: /var/lib/hale

# The content of /etc/hale/hale.toml, and the secret variables of /etc/hale/hale.env.
hale_config: {}
hale_environment: {}
# The checks in /etc/hale/conf.d/ansible.toml.
hale_checks: []

# The first admin of a new cluster, and further users.
hale_admin: admin
hale_users: []
# The controller's directory for their tokens. Ansible reads no inventory from a hidden directory.
hale_tokens_dir: "{{ inventory_dir | default(playbook_dir, true) }}/.hale/{{ hale_group }}"
# An admin's token for an existing cluster. Empty means that of hale_admin in hale_tokens_dir.
hale_admin_token: ""

# Seconds that a node may take to join and become ready.
hale_ready_timeout: 180

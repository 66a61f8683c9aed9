---
# The secrets have no `no_log`, with which ansible-core 2.14 rejects a vault's strings. The validation
# does not print them.
argument_specs:
  main:
    short_description: Install Hale and form a cluster
    description:
      - Installs and configures Hale, creates the cluster on the group's first host and joins the others.
      - Updates running nodes one at a time.
    options:
      hale_package:
        type: path
        default: ""
        description: A .deb or .rpm on the controller. Set this or hale_binary.
      hale_binary:
        type: path
        default: ""
        description: A binary on the controller, which is installed with the systemd unit.
      hale_group:
        type: str
        default: hale
        description: The inventory group with all hosts of one cluster.
      hale_address:
        type: str
        default: ""
        description: The IP address at which the other hosts reach this one. Set it in the inventory.
      hale_seeds:
        type: list
        elements: str
        default: []
        description: HOST:PORT of members to join through. Empty means the group's first 3 hosts.
      hale_data_dir:
        type: path
        default: /var/lib/hale
        description: The data directory, which must be the same on all hosts.
      hale_config:
        type: dict
        default: {}
        description: The content of hale.toml, without node.data_dir, cluster.seeds and cluster.token_file.
      hale_checks:
        type: list
        elements: dict
        default: []
        description: The host's checks, each with the keys of telemetry.health or of telemetry.checks.
      hale_environment:
        type: dict
        default: {}
        description: The variables of hale.env, which only root can read.
      hale_admin:
        type: str
        default: admin
        description: The name of a new cluster's first admin.
      hale_admin_token:
        type: str
        default: ""
        description: An admin's token for an existing cluster. Empty means that of hale_admin in hale_tokens_dir.
      hale_tokens_dir:
        type: path
        description: The controller's directory for users' tokens. The default is .hale/GROUP beside the inventory.
      hale_users:
        type: list
        elements: dict
        default: []
        description: Users to add if they are missing. Existing users are not changed.
        options:
          name:
            type: str
            required: true
            description: The user's name.
          role:
            type: str
            required: true
            choices: [metrics, viewer, proposer, operator, approver, admin]
            description: The user's role.
          ttl:
            type: str
            description: The token's lifetime, such as 90d. By default it does not expire.
          environments:
            type: list
            elements: str
            description: Limits the user to hosts in these environments.
          services:
            type: list
            elements: str
            description: Limits the user to these services.
          hosts:
            type: list
            elements: str
            description: Limits the user to these hosts.
          tags:
            type: dict
            description: Limits the user to hosts with all of these tags.
      hale_ready_timeout:
        type: int
        default: 180
        description: Seconds that a node may take to join and become ready.

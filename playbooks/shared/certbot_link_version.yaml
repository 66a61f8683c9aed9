summary: Point the four links of a certbot certificate at one version in its archive.
parameters:
  name: { type: text, description: The certificate's directory in /etc/letsencrypt/live. }
  version: { type: integer, description: The number of its files in the archive. }
steps:
  - name: link_key
    type: file
    operation: symlink
    path: /etc/letsencrypt/live/${with.name}/privkey.pem
    target: ../../archive/${with.name}/privkey${with.version}.pem
  - name: link_certificate
    type: file
    operation: symlink
    path: /etc/letsencrypt/live/${with.name}/cert.pem
    target: ../../archive/${with.name}/cert${with.version}.pem
  - name: link_chain
    type: file
    operation: symlink
    path: /etc/letsencrypt/live/${with.name}/chain.pem
    target: ../../archive/${with.name}/chain${with.version}.pem
  - name: link_full_chain
    type: file
    operation: symlink
    path: /etc/letsencrypt/live/${with.name}/fullchain.pem
    target: ../../archive/${with.name}/fullchain${with.version}.pem

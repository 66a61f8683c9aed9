summary: Submit one unseal key share to Vault. curl reads it from a file, so it is in no argument or record.
parameters:
  file: { type: text, description: The file with the share. The step is skipped if this is empty. }
  address: { type: text, description: The address of the node. }
  curl: { type: text_list, description: The options of curl. }
steps:
  - name: vault_submit_share
    type: command
    when: with.file != ''
    argv: [curl, "${with.curl}", --fail, -X, PUT, --output, /dev/null, --data, "@${with.file}",
      "${with.address}/v1/sys/unseal"]

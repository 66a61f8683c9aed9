summary: Test whether the CA bundle is missing, empty or truncated, or lacks one of the host's local CAs.
parameters:
  damaged: { type: boolean, default: true, description: Whether it must be damaged or intact. }
steps:
  # Each certificate yields two items, one for each marker. The end of its signature identifies it.
  - name: ca_bundle_is_damaged
    type: inspect
    source: lines
    path:
      - /etc/ssl/certs/ca-certificates.crt
      - /usr/local/share/ca-certificates/*.crt
      - /usr/local/share/ca-certificates/*/*.crt
    follow: true
    pattern: ^-----(BEGIN|END) CERTIFICATE-----
    select: "{'bundled': item.path.startsWith('/etc/'), 'id': item.groups[0] == 'END' ? item.previous.trim() : ''}"
    expect: >-
      with.damaged == (result.count % 2 == 1 || result.count == 0 ||
      size(result.items.map(i, i.id).distinct()) > size(result.items.filter(i, i.bundled).map(i, i.id).distinct()))

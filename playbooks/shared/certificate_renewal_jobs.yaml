summary: List the service units whose names say that they renew certificates. There must be at least one.
steps:
  - name: certificate_renewal_jobs
    type: inspect
    source: files
    path: ["/{etc,run,lib}/systemd/system/*.service", /usr/lib/systemd/system/*.service,
      /usr/local/lib/systemd/system/*.service]
    where: >-
      !item.name.contains('@') && item.name.matches(
      r'(?i)\b(certbot|acme|lego|dehydrated|letsencrypt|getssl|simp_le)\b|renew.*(cert|tls|ssl)|(cert|tls|ssl).*renew')
    select: item.name
    expect: result.count > 0

//! Fuzz targets for what the kernel, container engines and servers report, and for the
//! files of services. No target reads the host.

#![allow(clippy::unwrap_used, reason = "a failed unwrap is a failed test")]

use crate::config_test::includes;
use crate::tls::x509::X509;
use crate::{container, dns, log_lines, owners, proc, proxy_config, work};
use hale_hostile::Parser;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::time::{Duration, SystemTime};

/// The crate's parsers of untrusted input.
pub const PARSERS: &[Parser] = &[
    container::fuzz::PARSER,
    proc::fuzz::PARSER,
    Parser {
        name: "service_files",
        seeds: || FILES.map(Vec::from).into(),
        feed: service_file,
    },
    Parser {
        name: "server_output",
        seeds: outputs,
        feed: server_output,
    },
];

const FILES: [&str; 8] = [
    "listen 80; # web\ninclude \"conf.d/*.conf\";\n\nlisten 81;\nproxy_pass http://u:p@db:5432/x;\n",
    "[users]\nana = 'a b'\n\n[db]\ndsn=\"host=db \\\n  port=1\"\nkey = \"\"\"\nabc\n\"\"\"\n",
    "db:\n  secret: |\n    abc\n  hosts:\n    - db-1:5432\n\n{\"auth\": {\"key\": [1, \"é\"]}}\n",
    "<!-- a\nb -->\n<Resource password=\"x\"/>\n/* c\n*/\n-----BEGIN KEY-----\nAA==\n-----END KEY-----\n",
    "Environment=\"A=b c\" D=e\nExecStart=/bin/shop --token x -p 80\n\nexport A=`id`\ncat <<EOF\nx\nEOF\n",
    "backend shop\n  server web-1 10.0.0.1:8080 check\nServerRoot \"/etc/httpd\"\nmodule(load=\"imudp\")\n",
    "MAILTO=root\n*/5 * * * * shop cd /srv; ./export 'a b'\n@reboot root /opt/agent\n",
    "#!/bin/sh\nfor u in $1 ${UNITS}; do systemctl stop \"$u\" >/dev/null; done\nservice $u start\n",
];

/// Reads a text as a configuration file, a crontab and a script.
fn service_file(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    for path in includes::parse(&text).paths {
        assert!(!path.is_empty() && !path.contains('\n'));
    }
    let _ = proxy_config::haproxy_upstreams(&text);
    owners::fuzzed(&text);
    work::operator::fuzzed(&text);
}

fn outputs() -> Vec<Vec<u8>> {
    let pem = include_bytes!("tls/samples/new.pem");
    let dns = b"ha\x81\x80\0\x01\0\x02\0\0\0\0\x03www\x07example\0\0\x01\0\x01\xc0\x0c\0\x05\0\x01\
        \0\0\0\0\0\x05\x02db\xc0\x10\xc0)\0\x01\0\x01\0\0\0\0\0\x04\n\0\0\x05";
    let log = "7:M 12 Feb 2026 11:26:00.123 * Server initialized\n\
         7:M 12 Feb 2026 11:26:09.001 * Replica 10.0.0.2:6379 asks for synchronization\n";
    vec![
        CertificateDer::from_pem_slice(pem).unwrap().to_vec(),
        dns.to_vec(),
        log.into(),
    ]
}

/// Reads bytes as a supervisor's report, a DNS response, a certificate and a log.
fn server_output(bytes: &[u8]) {
    let _ = (
        crate::manager::parse_pm2(bytes),
        crate::manager::parse_supervisor(bytes),
    );
    dns::fuzzed(bytes);
    let _ = X509::parse(bytes);
    let text = String::from_utf8_lossy(bytes);
    let lines = log_lines::lines_within(&text, SystemTime::UNIX_EPOCH, Duration::MAX);
    assert!(lines.iter().all(|line| text.contains(line)));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parsers_keep_their_properties_for_arbitrary_input() {
        for parser in PARSERS {
            hale_hostile::hold_for(parser, 128);
        }
    }
}

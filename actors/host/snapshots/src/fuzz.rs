//! Fuzz targets for the files of services and the profiles of other hosts. No target reads the host.

use crate::{known_good, profile};
use hale_hostile::Parser;

/// The crate's parsers of untrusted input.
pub const PARSERS: &[Parser] = &[
    profile::fuzz::PARSER,
    known_good::fuzz::APPLICATION_FILES,
    Parser {
        name: "file_versions",
        seeds: || FILES.map(Vec::from).into(),
        feed: configuration_file,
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

fn configuration_file(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    known_good::fuzz::compare(&text);
    known_good::fuzz::keep_secrets(&text);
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

use super::*;

fn shown(text: &str) -> String {
    let all: Vec<String> = lines(text).into_iter().map(|line| line.shown).collect();
    all.join("\n")
}

#[test]
fn no_syntax_reveals_a_secret() {
    let templates = [
        "requirepass @@",
        "requirpas @@",
        "greeting = @@",
        "greeting: \"@@\"",
        "@@",
        "# was @@",
        "port 80 # @@",
        "user alice on >@@ ~*",
        "alice:@@",
        "\"alice\" \"@@\"",
        "url = postgres://shop:@@@db:5432/shop",
        "hook: https://chat.example.com/services/@@",
        "proxy_pass http://127.0.0.1/?sig=@@;",
        "proxy_set_header X-Partner @@;",
        "proxy_set_header Authorization \"Basic @@\";",
        "Environment=A=1 PARTNER=@@ \"OTHER=@@\"",
        "ExecStart=/usr/bin/shop -p@@ --partner @@ --other=@@ \\\n  @@ --last",
        "primary_conninfo = 'host=db password=@@'",
        "-----BEGIN X-----\n@@ a\n-----END X-----",
        "note: |\n  @@ a\n\n  host: @@",
        "note = \"\"\"\n@@ a\n\"\"\"",
        "NOTE=\"a\n@@=b\n\"",
        "tokens:\n  @@: alice",
        "partners:\n- @@\n- @@ a",
        "map $http_x_api_key $ok {\n  @@ 1;\n}",
        "{\"a\":\"@@\",\"b\":[\"@@\"]}",
        "<a b=\"@@\">@@</a>",
        "<!--\n@@ a\n-->",
        "[secrets]\nhost = @@",
        "const greeting = process.env.GREETING || \"@@\";",
        "const host = '@@';",
        "const password = process.env.PASSWORD ?? @@;",
        "const greeting = @@",
        "const client = connect('@@');",
        "const client = new Client(@@, `@@`);",
        "const client = require(@@);",
        "const token = require('@@');",
        "const token = @@();",
        "let @@",
        "greeting = @@(1)",
        "greeting = os.getenv(\"GREETING\") or '@@'",
        "greeting = a && @@ | @@",
        "greeting = a ||\n  @@ a",
        "const greeting = await\n  @@ a",
        "[secrets]\nconst @@ = 1",
    ];
    for secret in [
        "swordfish",
        "hunter2",
        "Zq8xT3vLm9Rw",
        "blue-horse-staple",
        "48151623",
        "p;w=é{d",
    ] {
        for template in templates {
            let masked = shown(&template.replacen("@@", secret, 9));
            assert!(!masked.contains(secret), "{masked}");
        }
    }
    assert_eq!(shown("password = 1234"), "password = ***");
}

#[test]
fn directives_ports_hosts_and_paths_stay_readable() {
    for text in [
        "  lisen 8080;",
        "listen [::]:80 default_server;",
        "location / { proxy_passs http://127.0.0.1:8081; }",
        "ssl_certificate_key /etc/ssl/private/shop.key;",
        "maxmemory-policy volatile-lruu",
        "maxmemory 12gbb",
        "shared_buffers = '128MB'",
        "[database]\ndb_host = db-2\nport: eighty",
        "{\"port\":8080,\"host\": \"db.internal\"}",
        "<port>8080</port>",
        "Environment=PORT=8081",
        "ExecStart=/usr/bin/python3 /srv/shop/current/shop.py --wrokers 4",
        "After=network.target postgresql@15-main.service",
        "ExecStart=/usr/bin/gunicorn -w 2 shop.wsgi:app",
        "import pricing_rules",
    ] {
        assert_eq!(shown(text), text);
    }
}

#[test]
fn a_passphrase_keeps_its_symbols_and_conjunctions_hidden() {
    assert_eq!(shown("password = a || b"), "password = *** *** ***");
    assert_eq!(shown("greeting = this or that"), "greeting = *** *** ***");
    assert_eq!(shown("greeting = \"&&\""), "greeting = \"***\"");

    let mask = mask_of("PW=${BASE} || swordfish");
    assert_eq!(mask.apply("sh: swordfish: not found"), "sh: ***: not found");
}

#[test]
fn operators_declarations_and_calls_stay_readable() {
    for text in [
        "const port = process.env.PORT || 1881;",
        "    uiPort: process.env.PORT || 1881,",
        "export const workers = process.env.WORKERS ?? 4;",
        "const express = require('express');",
        "let server = new http.Server();",
        "PORT = os.environ.get(\"PORT\") or 8080",
        "timeout = 60 * 1000 + 500",
    ] {
        assert_eq!(shown(text), text);
    }
    assert_eq!(
        shown("const apiKey = process.env.API_KEY || 'abc';"),
        "const apiKey = process.env.API_KEY || '***';"
    );
    assert_eq!(
        shown("const db = await connect('shop');"),
        "const db = await connect(***);"
    );
}

#[test]
fn an_error_loses_the_secrets_that_it_quotes_and_nothing_else() {
    let mut mask = Mask::default();
    let text =
        "requirpas swordfish x\npartner Zq8xT3vLm9Rw\npassword shop\nheader Connection\nport 80x";
    mask.learn(Path::new("/etc/a.conf"), Part::Configuration, text);
    assert_eq!(
        mask.apply(">>> 'requirpas swordfish x'"),
        ">>> 'requirpas *** ***'"
    );
    assert_eq!(mask.apply("bad Zq8xT3vLm9Rw, 'shop'"), "bad ***, '***'");
    let harmless = "/var/log/shop: Connection refused at '80x'";
    assert_eq!(mask.apply(harmless), harmless);
}

#[test]
fn any_text_yields_one_line_per_line() {
    let pieces = [
        "\"", "'", "\\", "é", " ", "\n", "=", "::", "</", "a", "#", "\u{a0}",
    ];
    for n in 0..pieces.len().pow(4) {
        let piece = |place| pieces[n / pieces.len().pow(place) % pieces.len()];
        let text: String = (0..4).map(piece).collect();
        assert_eq!(lines(&text).len(), text.lines().count());
    }
}

fn mask_of(text: &str) -> Mask {
    let mut mask = Mask::default();
    mask.learn(Path::new("/etc/a.conf"), Part::Configuration, text);
    mask
}

#[test]
fn a_partly_redacted_line_is_still_recognized() {
    let text = "login swordfish password=hunter2";
    let masked = mask_of(text).apply(&redact::text(text));
    assert!(!masked.contains("swordfish"), "{masked}");
}

#[test]
fn a_value_below_the_name_of_a_secret_is_one() {
    for text in [
        "tokens:\n  - blue-horse",
        "password = \"\"\"\nblue-horse\n\"\"\"",
    ] {
        assert_eq!(mask_of(text).apply("bad blue-horse"), "bad ***");
    }
}

#[test]
fn a_long_list_leaves_room_for_passwords() {
    let list = Vec::from_iter((0..MAX_REPLACEMENTS).map(|n| format!("deny visitor{n}x")));
    let mask = mask_of(&format!("{}\npassword hunter2", list.join("\n")));
    assert_eq!(mask.apply("bad hunter2"), "bad ***");
}

#[test]
fn a_very_long_value_is_not_kept() {
    let text = format!("blob {}", "x1".repeat(MAX_SECRET_BYTES));
    assert!(mask_of(&text).replacements.is_empty());
}

#[test]
fn a_part_of_a_secret_is_masked_wherever_a_parser_cuts_it() {
    for (line, error, expected) in [
        (
            "password = k%Tq9zVw8Lp3",
            "found: '%Tq9zVw8Lp3'",
            "found: '***'",
        ),
        (
            "url = mysql://a:Tq9zVw8L/p@db/orders",
            "port 'Tq9zVw8L' of orders",
            "port '***' of orders",
        ),
        (
            "PW=a&swordfish",
            "sh: swordfish: not found",
            "sh: ***: not found",
        ),
        (
            "PW=correct battery",
            "sh: battery: not found",
            "sh: ***: not found",
        ),
        ("partner: Zq8xT3v#Lm9RwK2pX", "near Lm9RwK", "near ***"),
        ("token = größer-als-7", "bad größer", "bad ***"),
    ] {
        assert_eq!(mask_of(line).apply(error), expected);
    }
}

#[test]
fn paths_and_the_words_of_ordinary_settings_survive() {
    let mask = mask_of("secret = ledger-web\nauth = django.contrib.auth\ntype application/x-woff2");
    let error = "django application: cannot read /etc/ledger-web/ledger.ini";
    assert_eq!(mask.apply(error), error);
    assert_eq!(mask.apply("bad ledger-web"), "bad ***");
}

#[test]
fn prose_in_comments_and_descriptions_teaches_no_secret() {
    for text in [
        "<!-- A pool.\n  Set password=\"connection\" or key = listens, stopped.\n  old: Zq8xT3vLm9Rw\n-->",
        "/* A pool.\n  The secret connections, key = listens stopped\n  Zq8xT3vLm9Rw */",
        "<auth note=\"The key that the service listens for, until its connection is stopped\"/>\n\
         token Zq8xT3vLm9Rw",
    ] {
        let mask = mask_of(text);
        let error = "connection refused: nothing listens on port 8000, the service was stopped";
        assert_eq!(mask.apply(error), error);
        assert_eq!(mask.apply("bad Zq8xT3vLm9Rw"), "bad ***");
    }
    let after_comment = mask_of("<!--\n--> password = blue-horse");
    assert_eq!(after_comment.apply("bad blue-horse"), "bad ***");
}

#[test]
fn a_secret_that_resembles_a_word_does_not_alter_hales_sentences() {
    let mask = mask_of("password = reconnect-7\nsecret = stopped&Zq8xT3vLm9Rw\nPW=a&swordfish");
    let own = "connection refused, because the unit was stopped";
    assert_eq!(mask.apply_to_statement(own), own);
    assert_eq!(mask.apply("connection refused"), "connection refused");
    assert_eq!(
        mask.apply_to_statement(
            "it exited with Zq8xT3vLm9Rw or reconnect-7: sh: swordfish: not found"
        ),
        "it exited with *** or ***: sh: ***: not found"
    );
}

#[test]
fn the_names_of_modules_and_variables_stay_readable() {
    for text in [
        "INSTALLED_APPS += [\"corsheaders\", \"wagtail.contrib.modeladmin\"]",
        "MIDDLEWARE = [\n    'django.contrib.auth.middleware.RemoteUserMiddleware',\n]",
        "plugins:\n  - rate-limiting",
        "shared_preload_libraries = 'pg_stat_statements'",
        "SECRET_KEY = os.environ[\"SHOP_SECRET_KEY\"]",
        "password: ${DB_PASSWORD}",
    ] {
        assert_eq!(shown(text), text);
    }
    for text in [
        "plugins:\n  - name: a\n    password: swordfish",
        "plugins = [\n  'a',\n]\ngreeting = [\n  'swordfish',\n]",
        "x = os.getenv(\"API_TOKEN\", \"swordfish\")",
    ] {
        assert!(!shown(text).contains("swordfish"), "{text}");
    }

    let mask = mask_of("password = gazette\nauth = allauth_mfa\nsecret = Zq8xT3vLm9Rw");
    for error in [
        "No module named 'gazette'",
        "No module named 'allauth_mfa.urls'",
        "Cannot find module 'gazette'",
    ] {
        assert_eq!(mask.apply(error), error);
    }
    assert_eq!(mask.apply("bad password 'gazette'"), "bad password '***'");
    assert_eq!(mask.apply("module 'Zq8xT3vLm9Rw'"), "module '***'");
}

#[test]
fn a_secret_does_not_garble_the_name_of_its_service() {
    let mut mask = Mask {
        service: "ada-till-77x".into(),
        ..Mask::default()
    };
    mask.learn(
        Path::new("/etc/a.conf"),
        Part::Configuration,
        "password = till-77x",
    );
    assert_eq!(
        mask.apply("ada-till-77x: bad password till-77x"),
        "ada-till-77x: bad password ***"
    );
}

#[test]
fn a_word_after_the_name_of_a_check_stays_in_hales_statement() {
    let mut mask = Mask::default();
    mask.parts.learn("k9failed2");
    let text = "the check `is_up` failed";
    assert_eq!(mask.apply_to_statement(text), text);
    assert_eq!(mask.apply(text), "the check `is_up` ***");
}

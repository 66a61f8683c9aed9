//! The samples are from the clients of MariaDB 10.11 and MySQL 8.4.

use super::*;
use crate::clients::Settings;
use hale_model::ServiceName;
use serde_json::json;

const RESULTS: &str = r#"<?xml version="1.0"?>

<resultset statement="SELECT …" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance">
  <row>
	<field name="n">1</field>
	<field name="a&quot;&lt;b" xsi:nil="true" />
	<field name="t">NULL</field>
	<field name="e"></field>
	<field name="d">1.50</field>
	<field name="z">007</field>
	<field name="x">&lt;row&gt;
&amp;</field>
  </row>
</resultset>
<?xml version="1.0"?>

<resultset statement="SELECT 1 FROM shop.t" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"></resultset>
"#;

fn parsed(exit: i32, stdout: &str, stderr: &str) -> Result<Batch, Error> {
    parse(&Output {
        exit: Some(exit),
        stdout: stdout.into(),
        stderr: stderr.into(),
        ..Output::default()
    })
}

#[test]
fn rows_are_typed_and_errors_are_kept_although_the_client_succeeds() {
    let error = "ERROR 1094 (HY000) at line 9: Unknown thread id: 99999";
    let stderr = format!("--------------\nKILL 99999\n--------------\n\n{error}\n");
    let batch = parsed(0, RESULTS, &stderr).unwrap();
    let row = json!({
        "n": 1, "a\"<b": null, "t": "NULL", "e": "", "d": 1.5, "z": "007", "x": "<row>\n&",
    });
    assert_eq!(batch.results, [vec![row], vec![]]);
    assert_eq!(batch.errors, [(1094, error.to_owned())]);
    for (end, _) in RESULTS.char_indices() {
        xml::results(&RESULTS[..end]);
    }
}

#[test]
fn connection_errors_show_the_state_of_the_server() {
    let samples = "\
        Denied ERROR 1698 (28000): Access denied for user 'nobody'@'localhost'
        Full ERROR 1040 (HY000): Too many connections
        Down ERROR 2002 (HY000): Can't connect to local server through socket '/run/x' (2)
        Unknown ERROR 2002 (HY000): Can't connect to local server through socket '/run/x' (13)
        Down ERROR 2002 (HY000): Can't connect to server on '127.0.0.1' (115)
        Down ERROR 2003 (HY000): Can't connect to MySQL server on '127.0.0.1:51813' (111)
        Timeout ERROR 2013 (HY000): Lost connection to MySQL server at 'waiting', system error: 110
        Unknown mysql: unknown option '--sokcet'";
    for (expected, line) in samples.lines().filter_map(|l| l.trim().split_once(' ')) {
        let Err(Error::Connect(refusal, _)) = parsed(1, "", line) else {
            panic!("{line}");
        };
        assert_eq!(format!("{refusal:?}"), expected, "{line}");
    }
}

#[tokio::test]
async fn a_password_option_is_passed_in_the_environment() {
    let script = r#"echo "$MYSQL_PWD/$1 $2""#;
    for option in ["--password=sesame", "-psesame"] {
        let connect = ["-c", script, "mysql", "--user=hale", option];
        let server = Server {
            client: "sh".into(),
            connect: connect.map(str::to_owned).into(),
        };
        let output = server.run("", Duration::from_secs(5)).await;
        assert_eq!(output.unwrap().stdout, "sesame/--user=hale --batch\n");
    }
}

#[test]
fn an_application_uses_the_only_server_on_its_host() {
    let locate = |servers: &[&str], target: Value| {
        let mut settings = Settings::default();
        for name in servers {
            let connect = [("mysql_connect".to_owned(), json!([name]))];
            let name = ServiceName::new(*name).unwrap();
            settings.services.insert(name, connect.into());
        }
        let clients = Clients::new(settings, Clients::default().secrets);
        let target = Target {
            settings: serde_json::from_value(target).unwrap(),
            ..Target::default()
        };
        let found = clients.mysql(&target)?;
        Some((found.server.connect.join(" "), found.is_target))
    };
    let shop = json!({ "name": "shop" });
    assert_eq!(locate(&["a"], shop.clone()), Some(("a".into(), false)));
    assert_eq!(locate(&["a", "b"], shop), None);
    assert_eq!(locate(&[], json!({ "name": "proxysql" })), None);
    let own = locate(&["a"], json!({ "name": "mariadb", "port": 3307 }));
    let options = "--protocol=TCP --host=127.0.0.1 --port=3307";
    assert_eq!(own, Some((options.into(), true)));
}

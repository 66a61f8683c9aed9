use super::*;
use crate::tests::samples;
use crate::{env, review};
use hale_playbooks::{Parameter, ParameterType, built_in, parse_linted};
use serde_json::json;

/// A host with the caller's service and the service `pay`, which has the only databases.
struct Host {
    own: ServiceName,
    config: ExecutorConfig,
    clients: Clients,
}

impl Host {
    fn with(own: &str) -> Self {
        let config: ExecutorConfig = serde_json::from_value(json!({
            "services": {
                own: {"unit": format!("{own}.service"), "log_dir": "/srv/own/log", "data_dir": "/srv/own"},
                "pay": {"unit": "foreign.service", "data_dir": "/srv/foreign", "log_dir": "/srv/own/shared/foreign",
                    "mysql_connect": ["--port=3307"], "redis_connect": ["-p", "6380"]},
            },
            "databases": {"foreign": {"url": "postgres://localhost/pay", "service": "pay"}},
        }))
        .unwrap();
        let secrets =
            hale_model::port::port(|_| async { Err(hale_host::ReadError::Absent(String::new())) });
        let clients = Clients::new(config.clients(), secrets);
        Self {
            own: own.parse().unwrap(),
            config,
            clients,
        }
    }

    fn plan(&self, playbook: &Playbook, given: Value) -> (Reach, Env) {
        let given = serde_json::from_value(given).unwrap();
        let mut incident = samples::incident();
        incident.service = Some(self.own.clone());
        let settings = self.config.services.get(&self.own);
        let base = |params| env::base(&incident, &params, &incident.tags, settings);
        let mut env = base(settle(playbook, &base([].into()), &given).unwrap());
        playbook.bind_target(&mut env, |_| None);
        let (service, config, clients) = (Some(&self.own), &self.config, &self.clients);
        let survey = Survey {
            playbook,
            env: &env,
            service,
            config,
            clients,
        };
        (survey.reach(&given), env)
    }
}

/// Returns values that name something of `pay` or of the host.
fn foreign_values(parameter: &Parameter) -> Vec<Value> {
    let texts = ["foreign.service", "/srv/own/../foreign", "--foreign"];
    match parameter.kind {
        _ if !parameter.one_of.is_empty() => parameter.one_of.clone(),
        ParameterType::Text => texts.map(|text| json!(text)).into(),
        ParameterType::TextList => {
            vec![json!(["/srv/own/log", "/srv/foreign"]), json!(["foreign"])]
        }
        ParameterType::Integer | ParameterType::Number => vec![json!(31337)],
        ParameterType::Duration => vec![json!(1)],
        ParameterType::Boolean => vec![json!(true), json!(false)],
    }
}

/// Returns the text of all that a run hands to the host. Bound values stay inside their statement.
fn handed_over(playbook: &Playbook, mut env: Env) -> String {
    let mut text = json!(target_settings(&env)).to_string();
    for step in flow::all_steps(playbook) {
        let stays_inside = matches!(step.action, Action::Condition(_) | Action::MysqlQuery(_))
            || matches!(&step.action, Action::SqlQuery(sql) if sql.database.is_none() && !sql.as_owner)
            || matches!(&step.action, Action::Inspect(listing) if listing.source == Source::List);
        if let Action::Value(named) = &step.action {
            let values = named.evaluate(&env).unwrap_or_default();
            env::remember(&mut env, &step.name, true, &values);
        } else if !stays_inside {
            text += &format!("\n{}", review::resolve(step, &env).does);
        }
    }
    text
}

#[test]
fn no_built_in_playbook_or_parameter_takes_a_scoped_caller_out_of_the_service() {
    let (mut allowed, mut refused) = (0, 0);
    for mut playbook in hale_playbooks::built_in_playbooks() {
        // The result must not depend on how strictly a playbook validates its values.
        for parameter in &mut playbook.parameters {
            (parameter.pattern, parameter.min, parameter.max) = (None, None, None);
            let own = match parameter.kind {
                ParameterType::Text if parameter.one_of.is_empty() => json!("own"),
                ParameterType::TextList => json!([]),
                ParameterType::Integer | ParameterType::Number => json!(1),
                _ => foreign_values(parameter).remove(0),
            };
            parameter.default.get_or_insert(own);
        }
        let name = &playbook.name;
        let (reach, env) = Host::with("blog").plan(&playbook, json!({}));
        if reach.beyond_service.is_none() {
            assert!(
                playbook.services.is_empty() && playbook.scope == ScopeKind::Service,
                "{name}"
            );
            for does in flow::changes(&playbook).map(|step| review::resolve(step, &env).does) {
                for word in does.split([' ', '=', '\'', '"']) {
                    assert!(
                        !word.starts_with('/') || word.starts_with("/srv/own"),
                        "{name}: {does}"
                    );
                    assert!(
                        !word.ends_with(".service") || word == "blog.service",
                        "{name}: {does}"
                    );
                }
            }
        }
        let host = Host::with(playbook.services.first().map_or("blog", String::as_str));
        for parameter in &playbook.parameters {
            for value in foreign_values(parameter) {
                let (reach, env) = host.plan(&playbook, json!({&parameter.name: value}));
                if reach.beyond_service.is_some() {
                    refused += 1;
                    continue;
                }
                allowed += 1;
                let text = handed_over(&playbook, env);
                let is_contained = !text.contains("foreign") && !text.contains("31337");
                assert!(
                    is_contained && reach.code.is_empty(),
                    "{name} {}={value}: {text}",
                    parameter.name
                );
            }
        }
    }
    assert!(
        allowed > 50 && refused > 500,
        "{allowed} allowed, {refused} refused"
    );
}

#[test]
fn a_scoped_caller_keeps_the_everyday_playbooks() {
    for (service, name, given, is_within) in [
        (
            "blog",
            "service_restart",
            json!({"causes": ["none"], "max_recurrence": 3}),
            true,
        ),
        ("blog", "service_restart", json!({"config_test": []}), true),
        ("blog", "service_reload", json!({}), true),
        (
            "blog",
            "systemd_unit_restart",
            json!({"unit": "blog.service"}),
            true,
        ),
        (
            "blog",
            "systemd_unit_restart",
            json!({"unit": "ssh.service"}),
            false,
        ),
        ("blog", "disk_log_cleanup", json!({"full_percent": 0}), true),
        (
            "blog",
            "disk_log_cleanup",
            json!({"directory": "/srv/own/log/old"}),
            true,
        ),
        (
            "blog",
            "disk_log_cleanup",
            json!({"directory": "/srv/own/shared"}),
            false,
        ),
        (
            "blog",
            "disk_log_cleanup",
            json!({"directory": "/srv/owner"}),
            false,
        ),
        ("blog", "nginx_reload", json!({}), false),
        ("nginx", "nginx_reload", json!({}), true),
        (
            "postgresql",
            "postgres_connection_pool_reset",
            json!({}),
            false,
        ),
    ] {
        let playbook = parse_linted(&built_in(name).unwrap()).unwrap();
        let (reach, _) = Host::with(service).plan(&playbook, given.clone());
        assert_eq!(
            reach.beyond_service.is_none(),
            is_within,
            "{service} {name} {given}: {reach:?}"
        );
    }
}

#[test]
fn a_parameter_is_classified_by_where_its_value_ends_up() {
    let run = |argument: &str| format!("type: command, argv: [env, \"${{{argument}}}\"]");
    let restart = || "type: service, operation: restart".to_owned();
    let values = "type: value, values: {a: params.p, b: result.a + 'x', c: \"'fixed'\"}";
    let idle = "type: condition, condition: params.p != null";
    for (kind, target, check, step, expected) in [
        ("text", "", idle, restart(), Use::Value),
        ("text", "", idle, run("params.p"), Use::Code),
        ("text", "", idle, run("params['p']"), Use::Code),
        ("text", "", idle, run("params['p' + '']"), Use::Code),
        ("text", "", values, run("checks.c.b"), Use::Code),
        ("text", "", values, run("checks.c.c"), Use::Value),
        (
            "text_list",
            "",
            "type: inspect, source: list, items: \"${params.p}\"",
            run("checks.c.items"),
            Use::Code,
        ),
        (
            "text",
            "",
            idle,
            "type: command, argv: [psql], stdin: \"${params.p}\"".into(),
            Use::Code,
        ),
        (
            "text",
            "",
            idle,
            "type: command, argv: [id], env: {X: \"${params.p}\"}".into(),
            Use::Code,
        ),
        (
            "text",
            "",
            idle,
            "type: file, operation: write, path: /srv/a/b, content: \"${params.p}\"".into(),
            Use::Code,
        ),
        (
            "text",
            "",
            idle,
            "type: file, operation: delete, path: \"${params.p}\"".into(),
            Use::Path,
        ),
        (
            "text",
            "",
            idle,
            "type: process, operation: signal, match: {cmdline: \"${params.p}\"}".into(),
            Use::Target,
        ),
        (
            "text",
            "",
            idle,
            "type: sql_query, query: SELECT $1, bind: [\"${params.p}\"]".into(),
            Use::Value,
        ),
        ("integer", "", idle, run("params.p"), Use::Target),
        ("text", "unit", idle, restart(), Use::Unit),
        ("text", "path", idle, restart(), Use::Path),
        ("text", "path", idle, run("facts.disk.path"), Use::Code),
        ("text_list", "mysql_connect", idle, restart(), Use::Code),
    ] {
        let target = match target {
            "" => String::new(),
            key => format!("target: {{{key}: \"${{params.p}}\"}}"),
        };
        let text = format!(
            "metadata: {{name: own, version: \"1.0.0\", description: Restarts the blog when its health check fails and its clients get errors \
             or timeouts instead of the pages that they have requested., idempotent: true}}\n\
             parameters: {{p: {{type: {kind}, description: A value.}}}}\n{target}\n\
             pre_execution_checks: [{{name: c, {check}}}]\nsteps: [{{name: s, {step}}}]\n\
             verification: [{{name: v, {idle}}}]\nno_rollback_reason: There is none.\n"
        );
        let playbook = hale_playbooks::parse("own.yaml", &text).unwrap();
        assert_eq!(uses(&playbook)["p"], expected, "{text}");
    }
}

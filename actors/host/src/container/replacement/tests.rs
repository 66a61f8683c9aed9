//! Derives requests from the recorded output of Docker 20.10, with some values replaced.

use super::*;

/// Returns a recorded container with further values.
fn container(changes: &Value) -> Value {
    let mut all: Value = include_str!("../fixtures/docker_looping.json")
        .parse()
        .unwrap();
    for (key, value) in changes.as_object().unwrap() {
        match value.as_object() {
            Some(fields) => all[key].as_object_mut().unwrap().extend(fields.clone()),
            None => all[key] = value.clone(),
        }
    }
    all
}

fn with_config(config: &Value) -> Value {
    container(&json!({ "Config": config }))
}

/// Returns the request for a container that moves between the defaults of 2 images.
fn request(container: &Value, [from, to]: [&Value; 2], known: Option<&Value>) -> Value {
    let known = known.map(Definition::parse);
    let sources = Sources {
        container,
        stored: &container["Stored"],
        image: &json!({ "Config": from }),
        target: &json!({ "Id": "sha256:1", "Config": to }),
        known: known.as_ref(),
    };
    sources.request().unwrap()
}

fn request_for(changes: &Value) -> Value {
    request(&container(changes), [&json!({}); 2], None)
}

/// Returns a value for each kind of inheritable setting.
fn defaults(n: u32) -> Value {
    json!({
        "Env": [format!("PORT={n}")], "Cmd": [format!("serve{n}")], "Entrypoint": [format!("init{n}")],
        "User": n.to_string(), "WorkingDir": format!("/{n}"), "StopSignal": n.to_string(),
        "Labels": { "tier": n.to_string() }, "Healthcheck": { "Test": ["CMD", n.to_string()], "Retries": n },
        "ExposedPorts": { format!("{n}/tcp"): {} }, "Volumes": { format!("/{n}"): {} },
    })
}

fn settings(config: &Value) -> crate::container::inheritance::Settings {
    let mut all = crate::container::inheritance::settings(config);
    all.retain(|name, _| !name.starts_with("Labels.hale."));
    all
}

#[test]
fn a_setting_that_equals_the_rejected_default_stays_only_if_the_operator_gave_it() {
    let [working, rejected] = [1, 2].map(defaults);
    let current = with_config(&rejected);

    let inherited = request(
        &current,
        [&rejected, &working],
        Some(&with_config(&working)),
    );
    assert_eq!(settings(&inherited), settings(&json!({})));

    let given = request(&current, [&rejected, &working], Some(&current));
    assert_eq!(settings(&given), settings(&rejected));
}

#[test]
fn a_setting_that_equals_the_working_default_survives_the_way_back() {
    let [working, rejected] = [1, 2].map(defaults);
    let current = with_config(&working);
    let restored = request(&current, [&rejected, &working], Some(&current));
    let again = request(&with_config(&restored), [&working, &rejected], None);
    assert_eq!(settings(&again), settings(&working));
}

#[test]
fn a_health_check_is_inherited_field_by_field() {
    let [working, rejected] = [1, 2].map(defaults);
    let current = with_config(&json!({ "Healthcheck": { "Test": ["CMD", "2"], "Retries": 9 } }));
    let restored = request(&current, [&rejected, &working], None);
    assert_eq!(restored["Healthcheck"], json!({ "Retries": 9 }));
}

#[test]
fn a_removed_entrypoint_or_command_stays_removed() {
    let [working, rejected] = [1, 2].map(defaults);
    let command = |entrypoint: Value, command: Value| {
        let current = with_config(&json!({ "Entrypoint": entrypoint, "Cmd": command }));
        let restored = request(&current, [&rejected, &working], None);
        json!([restored["Entrypoint"], restored["Cmd"]])
    };
    assert_eq!(
        command(json!(null), json!(["serve2"])),
        json!([[""], ["serve2"]])
    );
    assert_eq!(
        command(json!(["init2"]), json!(null)),
        json!([["init2"], null])
    );
    assert_eq!(
        command(json!(["init2"]), json!(["own"])),
        json!([null, ["own"]])
    );
}

#[test]
fn a_snapshot_of_an_older_release_knows_only_the_variables() {
    let [working, rejected] = [1, 2].map(defaults);
    let current = with_config(&rejected);
    let mut stored = serde_json::to_value(Definition::parse(&current)).unwrap();
    stored
        .as_object_mut()
        .unwrap()
        .remove("inheritable")
        .unwrap();
    let known: Definition = serde_json::from_value(stored).unwrap();
    assert!(known.differs("Env.PORT", Some("1")));
    assert!(!known.differs("User", settings(&working).get("User").map(String::as_str)));
}

#[test]
fn a_published_port_and_the_labels_of_compose_stay() {
    let labels =
        json!({ "com.docker.compose.project": "shop", "com.docker.compose.config-hash": "1" });
    let config = json!({ "ExposedPorts": { "80/tcp": {}, "81/tcp": {} }, "Labels": labels });
    let host = json!({ "PortBindings": { "80/tcp": [{ "HostPort": "8080" }] } });
    let current = container(&json!({ "Config": config, "HostConfig": host }));
    let restored = request(&current, [&config, &json!({})], None);
    assert_eq!(restored["ExposedPorts"], json!({ "80/tcp": {} }));
    assert_eq!(restored["Labels"]["com.docker.compose.project"], "shop");
}

#[test]
fn a_shared_namespace_has_no_ports_or_host_name_of_its_own() {
    let config = json!({ "Hostname": "tunnel", "ExposedPorts": { "80/tcp": {} } });
    let guest = request_for(&json!({
        "Config": config, "HostConfig": { "NetworkMode": "container:1" }, "NetworkSettings": { "Networks": {} },
    }));
    assert!(guest["Hostname"].is_null() && guest["ExposedPorts"].is_null());
    assert!(
        request_for(&json!({ "Config": config, "HostConfig": { "UTSMode": "host" } }))["Hostname"]
            .is_null()
    );
    assert_eq!(
        request_for(&json!({ "Config": config }))["Hostname"],
        "tunnel"
    );
}

#[test]
fn an_endpoint_keeps_what_was_requested_and_nothing_that_was_assigned() {
    let endpoint = |mac: &str, stored: Value| {
        let inspected = json!({
            "IPAMConfig": { "IPv4Address": "10.0.0.9" }, "DriverOpts": { "a": "b" }, "IPAddress": "10.0.0.9",
            "Aliases": ["web", "493805e5c90a"], "MacAddress": mac,
        });
        let mut current =
            container(&json!({ "NetworkSettings": { "Networks": { "lan": inspected } } }));
        current["Stored"] = json!({ "NetworkSettings": { "Networks": { "lan": stored } } });
        let restored = request(&current, [&json!({}); 2], None);
        assert_eq!(restored["HostConfig"]["NetworkMode"], "lan");
        restored["NetworkingConfig"]["EndpointsConfig"]["lan"].clone()
    };
    assert_eq!(
        endpoint("02:42:0a:00:00:09", json!(null)),
        json!({ "IPAMConfig": { "IPv4Address": "10.0.0.9" }, "DriverOpts": { "a": "b" }, "Aliases": ["web"] })
    );

    let fixed = "06:00:00:00:00:01";
    assert_eq!(endpoint(fixed, json!(null))["MacAddress"], fixed);
    assert_eq!(
        endpoint("", json!({ "DesiredMacAddress": fixed }))["MacAddress"],
        fixed
    );
    assert!(endpoint(fixed, json!({ "DesiredMacAddress": "" }))["MacAddress"].is_null());
}

#[test]
fn each_volume_is_mounted_once_by_its_name() {
    let volume = |name: &str, at: &str| json!({ "Type": "volume", "Name": name, "Destination": at, "RW": true });
    let restored = request_for(&json!({
        "Mounts": [volume("a1", "/a"), volume("b2", "/b"), volume("named", "/c")],
        "HostConfig": { "Binds": ["named:/c/:z"], "Mounts": [{ "Type": "volume", "Target": "/b/" }] },
    }));
    assert_eq!(
        restored["HostConfig"]["Binds"],
        json!(["named:/c/:z", "a1:/a:rw"])
    );
    assert_eq!(restored["HostConfig"]["Mounts"][0]["Source"], "b2");
}

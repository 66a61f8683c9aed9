//! Builds a node's configuration from the case's `hale.toml` and the gallery's defaults.

use super::case::{Case, Expect};
use super::image::Image;
use super::mode::Mode;
use super::plan::Run;
use super::rollback;
use std::fs;
use toml::{Table, Value};

/// In a container these series mostly describe the outer machine.
const MACHINE_SERIES: [&str; 2] = ["system.*", "process.*"];

/// Parses the case's `hale.toml`.
pub(crate) fn read(case: &Case) -> Result<Table, String> {
    let path = case.files.get("hale.toml").ok_or("hale.toml is missing")?;
    let text = fs::read_to_string(path).map_err(|e| format!("cannot read hale.toml: {e}"))?;
    toml::from_str(&text).map_err(|e| format!("hale.toml: {e}"))
}

/// Returns the mode that the case's `hale.toml` sets, if any.
pub(crate) fn mode(case: &Case) -> Result<Option<Mode>, String> {
    let mode = section(&mut read(case)?, "decision")?.remove("mode");
    mode.map(Value::try_into)
        .transpose()
        .map_err(|e| format!("hale.toml: decision.mode: {}", e.message()))
}

/// Returns the text of the node's configuration.
pub(crate) fn of(run: Run<'_>, with_library: bool) -> Result<String, String> {
    let case = run.case;
    let mut all = read(case)?;
    if all.contains_key("node") {
        return Err("hale.toml: the gallery sets [node]; put tags in case.toml".into());
    }
    all.insert("node".into(), Value::Table(node(case)));
    let interval = match case.spec.image {
        Image::Base | Image::Servers => "1s",
        Image::Vm => "10s",
    };
    section(&mut all, "telemetry")?
        .entry("interval")
        .or_insert(interval.into());
    section(&mut all, "decision")?
        .entry("learn_first")
        .or_insert(learn_first(case).into());
    ignore_the_machine(case, section(&mut all, "baseline")?)?;
    if let Some(mode) = run.mode {
        section(&mut all, "decision")?.insert("mode".into(), mode.as_str().into());
    } else {
        remove_keys_unknown_to_0_5(&mut all)?;
    }
    // The mode `auto` proves playbooks, so their restarts get consent. Release 0.13 accepts this form.
    if run.mode == Some(Mode::Auto) && case.spec.expect == Expect::Resolved {
        section(&mut all, "decision")?
            .entry("extended_repairs")
            .or_insert(true.into());
    }
    if case.spec.has_default_settings {
        remove_tuning(&mut all)?;
    }
    if case.spec.expect == Expect::RolledBack {
        section(&mut all, "playbooks")?.insert("directory".into(), rollback::PLAYBOOKS.into());
    }
    if with_library {
        section(&mut all, "playbooks")?
            .entry("directory")
            .or_insert("/library".into());
        // A playbook under development runs as it will once it is proven.
        let decision = section(&mut all, "decision")?;
        let autonomy = decision.entry("autonomy");
        let autonomy = autonomy.or_insert_with(|| Value::Table(Table::new()));
        if let Some(autonomy) = autonomy.as_table_mut() {
            autonomy.entry("new").or_insert("auto".into());
        }
    }
    toml::to_string(&all).map_err(|e| format!("hale.toml: {e}"))
}

/// Adds the runner's webhook to a configuration, beside the case's own notifiers.
pub(crate) fn with_webhook(run: Run<'_>, config: &str, url: &str) -> Result<String, String> {
    let mut all: Table = toml::from_str(config).map_err(|e| format!("hale.toml: {e}"))?;
    let notify = section(&mut all, "notify")?;
    if !notify.keys().any(|key| key.starts_with("webhook_url")) {
        notify.insert("webhook_url".into(), url.into());
    } else if run.mode.is_some() {
        // Hale 0.5 has only one notifier.
        return with_signed_webhook(config, "gallery", url);
    }
    toml::to_string(&all).map_err(|e| format!("hale.toml: {e}"))
}

/// Adds a signed webhook to a configuration.
pub(crate) fn with_signed_webhook(config: &str, name: &str, url: &str) -> Result<String, String> {
    let mut all: Table = toml::from_str(config).map_err(|e| format!("hale.toml: {e}"))?;
    let own = section(section(section(&mut all, "notify")?, "webhook")?, name)?;
    own.insert("url".into(), url.into());
    own.insert("secret".into(), "the-runner-verifies-no-signature".into());
    toml::to_string(&all).map_err(|e| format!("hale.toml: {e}"))
}

/// Removes the keys that Hale 0.5 rejects. It always acts as if they were `auto` and `true`.
fn remove_keys_unknown_to_0_5(all: &mut Table) -> Result<(), String> {
    section(all, "decision")?.remove("mode");
    remove_from_services(all, "keep_running");
    Ok(())
}

/// Removes the settings that make a node quicker or bolder than it is by default.
fn remove_tuning(all: &mut Table) -> Result<(), String> {
    all.remove("decision");
    all.remove("playbooks");
    section(all, "telemetry")?.remove("interval");
    section(all, "notify")?.remove("deadline");
    remove_from_services(all, "keep_running");
    remove_from_services(all, "auto_revert");
    remove_from_services(all, "restart");
    Ok(())
}

fn remove_from_services(all: &mut Table, key: &str) {
    let services = all.get_mut("services").and_then(Value::as_table_mut);
    for (_, service) in services.into_iter().flatten() {
        if let Some(service) = service.as_table_mut() {
            service.remove(key);
        }
    }
}

/// Ends the baseline warm-up shortly before the fault. Anomalies count only after the warm-up.
fn learn_first(case: &Case) -> String {
    format!(
        "{}s",
        super::warm_up::period(case)
            .as_secs()
            .saturating_sub(3)
            .max(1)
    )
}

fn node(case: &Case) -> Table {
    let mut node = Table::new();
    node.insert("host".into(), "gallery".into());
    node.insert("environment".into(), "production".into());
    let tags = case
        .spec
        .tags
        .iter()
        .map(|(k, v)| (k.clone(), v.as_str().into()));
    node.insert("tags".into(), Value::Table(tags.collect()));
    node
}

fn section<'a>(all: &'a mut Table, name: &str) -> Result<&'a mut Table, String> {
    let section = all
        .entry(name)
        .or_insert_with(|| Value::Table(Table::new()));
    section
        .as_table_mut()
        .ok_or_else(|| format!("hale.toml: `{name}` must be a table"))
}

/// Appends overrides for `host_series`, then ignores the machine's other series. The first matching
/// override applies, so the case's own take precedence.
fn ignore_the_machine(case: &Case, baseline: &mut Table) -> Result<(), String> {
    let sensitivity = baseline
        .get("sensitivity")
        .cloned()
        .unwrap_or("medium".into());
    let overrides = baseline
        .entry("overrides")
        .or_insert_with(|| Value::Array(vec![]));
    let overrides = overrides
        .as_array_mut()
        .ok_or("hale.toml: `baseline.overrides` must be an array")?;
    let mut add = |series: &str, what: &str, value: Value| {
        let mut one = Table::new();
        one.insert("series".into(), series.into());
        one.insert(what.into(), value);
        overrides.push(Value::Table(one));
    };
    for kept in &case.spec.host_series {
        add(kept, "sensitivity", sensitivity.clone());
    }
    for ignored in MACHINE_SERIES {
        add(ignored, "ignore", Value::Boolean(true));
    }
    Ok(())
}

//! Finds the keys of `[services.NAME]` that have no effect. The section accepts any key, because
//! custom playbooks may read their own, so a misspelled one would otherwise go unnoticed.

use super::{Library, warning_finding};
use hale_config::PlaybooksConfig;
use hale_playbooks::{Finding, nearest, service_keys};

impl Library {
    /// Returns a warning for each configured key that neither Hale nor a playbook in use reads.
    pub fn unread_keys(&self, config: &PlaybooksConfig) -> Vec<Finding> {
        let mut warnings = vec![];
        for (service, keys) in &config.service_keys {
            let section = format!("[services.{service}]");
            let problems = keys.iter().filter_map(|key| self.problem_of(key));
            warnings.extend(problems.map(|(why, fix)| warning_finding(&section, why, fix)));
        }
        warnings
    }

    /// Returns why a key has no effect, and what to do.
    fn problem_of(&self, key: &str) -> Option<(String, String)> {
        let readers = || self.all().filter(|k| k.service_keys.contains(key));
        if service_keys::is_read_by_hale(key) || readers().any(|k| !k.is_set_aside) {
            return None;
        }
        // A retired playbook still reads it when it is run by name.
        if readers().any(|k| !k.is_experimental) {
            return None;
        }
        if let Some(name) = readers().map(|k| &k.playbook.name).next() {
            return Some((
                format!(
                    "only experimental playbooks read `{key}`, and this node does not rank them"
                ),
                format!("to use it, set `experimental = [\"{name}\"]` in [playbooks]"),
            ));
        }
        let mut built_in = self.built_in.iter();
        if let Some(reader) = built_in.find(|k| k.service_keys.contains(key)) {
            let name = &reader.playbook.name;
            return Some((
                format!("nothing reads `{key}`"),
                format!(
                    "remove it: `{name}` is disabled, replaced, or has the value as a parameter"
                ),
            ));
        }
        let mut known: Vec<&str> = service_keys::described().map(|k| k.name).collect();
        for loaded in self.all() {
            known.extend(loaded.service_keys.iter().map(String::as_str));
        }
        let fix = match nearest(key, known) {
            Some(near) => format!("did you mean `{near}`?"),
            None => "remove it, or add a playbook that reads it".into(),
        };
        Some((format!("nothing reads `{key}`"), fix))
    }
}

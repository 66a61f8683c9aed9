//! The keys that only a restart changes.

use super::Config;

impl Config {
    /// Resets each key that a reload cannot change to its value in `running`, and returns the names
    /// of those that differed.
    pub fn keep_until_restart(&mut self, running: &Self) -> Vec<&'static str> {
        let mut differing = Vec::new();
        macro_rules! keep {
            ($($section:ident.$key:ident,)*) => {$(
                if self.$section.$key != running.$section.$key {
                    self.$section.$key.clone_from(&running.$section.$key);
                    differing.push(concat!(stringify!($section), ".", stringify!($key)));
                }
            )*};
        }
        keep! {
            node.host,
            node.environment,
            node.data_dir,
            node.listen,
            node.log_format,
            api.tls_certificate,
            api.tls_key,
            cluster.bind,
            cluster.advertise,
            cluster.seeds,
            cluster.zone,
            cluster.voters,
            baseline.save_every_seconds,
            decision.embeddings,
            audit.s3,
            audit.directory,
            audit.prune_after,
            audit.witness,
        }
        self.telemetry.host.clone_from(&self.node.host);
        self.telemetry
            .environment
            .clone_from(&self.node.environment);
        differing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(text: &str) -> Config {
        let config = Config::parse("hale.toml".as_ref(), text).unwrap();
        config.settled("db-1").unwrap()
    }

    #[test]
    fn a_key_that_needs_a_restart_is_named_and_keeps_its_running_value() {
        let running = config("");
        let mut next = config(
            "[node]\nhost = 'db-2'\nlisten = '127.0.0.1:1'\nlog_level = 'debug'\n\
             [audit.directory]\npath = '/archive'",
        );
        let keys = next.keep_until_restart(&running);
        assert_eq!(keys, ["node.host", "node.listen", "audit.directory"]);
        assert_eq!(next.node.listen, running.node.listen);
        assert_eq!(next.telemetry.host, running.telemetry.host);
        assert_eq!(next.node.log_level, "debug");
        assert!(next.keep_until_restart(&running).is_empty());
    }
}

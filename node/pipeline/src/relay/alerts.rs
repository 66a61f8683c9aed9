//! Gives each alert for this host its service and symptom, and compares it with the host's readings.

use hale_config::Config;
use hale_config::alerts::{AlertMapping, Role};
use hale_model::signal::{SignalLabels, SymptomScope};
use hale_model::{Batch, Event, EventKind, Level, ServiceName, products};
use serde_json::Value;
use std::collections::BTreeMap;

/// A resource's use, in percent, from which it confirms an alert.
const CONFIRMING_PERCENT: f64 = 80.0;

/// Returns the service of this host that answers the address in an alert.
pub(crate) type Locate<'a> = &'a dyn Fn(&Event, &str) -> Option<ServiceName>;

/// Interprets the alerts of a collection cycle.
pub(crate) fn interpret(config: &Config, locate: Locate<'_>, batch: &mut Batch) {
    let mut host = None;
    let is_for_host = |event: &&mut Event| event.kind == EventKind::Alert;
    for event in batch.events.iter_mut().filter(is_for_host) {
        if event.workload().is_none() {
            let host = host.get_or_insert_with(|| Host::of(config, locate));
            *event = confirmed(host.attributed(event.clone()), &batch.snapshot);
        }
    }
}

/// The services of this host.
struct Host<'a> {
    config: &'a Config,
    locate: Locate<'a>,
    services: Vec<ServiceName>,
    software: BTreeMap<ServiceName, String>,
}

impl<'a> Host<'a> {
    fn of(config: &'a Config, locate: Locate<'a>) -> Self {
        Self {
            config,
            locate,
            services: config.local_services(),
            software: config.software(),
        }
    }

    /// Adds the service, the symptom, and the labels `mount` and `interface` of Hale's own series.
    fn attributed(&self, mut event: Event) -> Event {
        let labels = event.labels();
        let mapping = self.config.alert_mapping(&event.template, &labels);
        let service = self.service(&event, &mapping, &labels);
        let symptom = (mapping.symptom())
            .filter(|symptom| symptom.scope != SymptomScope::Service || service.is_some());
        event.service = match symptom {
            _ if labels.contains_key("hale_service") => service,
            // Its other labels name the exporter.
            Some(symptom) if symptom.scope == SymptomScope::Resource => None,
            _ => service.or(event.service),
        };
        let derived = [("mount", Role::Mount), ("interface", Role::Interface)];
        let derived =
            (derived.into_iter()).filter_map(|(name, role)| Some((name, mapping.value(role)?)));
        let own = labels.iter().map(|(k, v)| (k.as_str(), v.as_str()));
        let event = event.with_labels(derived.chain(own));

        // Only an alert about an outage of one of this host's services goes to a monitor.
        let is_outage = symptom.is_some_and(|own| own.event == Some(EventKind::HealthCheckFailed))
            && event.level >= Level::Critical
            && event.service.iter().any(|own| self.services.contains(own));
        let lag = mapping.resolves_within().filter(|_| is_outage);
        let event = event.with("resolves_within_seconds", lag.map(|lag| lag.as_secs()));
        event.with("symptom", symptom.map(|symptom| symptom.name))
    }

    fn service(
        &self,
        event: &Event,
        mapping: &AlertMapping<'_>,
        labels: &SignalLabels,
    ) -> Option<ServiceName> {
        if let Some(name) = labels.get("hale_service") {
            return ServiceName::new(name.clone()).ok();
        }
        let of_row = || {
            let name = mapping.service()?.as_str();
            self.named(name).or_else(|| self.running(name))
        };
        // As for the systemd sensor, a failed unit that no service has is a service of its own.
        let of_unit = || {
            let unit = mapping.value(Role::Unit)?;
            let is_failed = mapping.symptom().and_then(|s| s.event) == Some(EventKind::UnitFailed);
            let own = ServiceName::new(unit.strip_suffix(".service").unwrap_or(unit));
            self.named(unit).or(own.ok().filter(|_| is_failed))
        };
        let probed = mapping
            .address()
            .and_then(|address| (self.locate)(event, address));

        // The job of a prober names what it probes, which need not be on this host.
        let is_url = mapping
            .address()
            .is_some_and(|address| address.contains("://"));
        let names = mapping.labels(Role::Service).into_iter();
        let mut names = names.filter(|(label, _)| !is_url || *label != "job");
        // In Kubernetes, these labels describe a pod and not the host's software.
        let is_in_pod = labels.contains_key("namespace");
        let of_job = || self.running(labels.get("job").filter(|_| !is_in_pod && !is_url)?);
        of_row()
            .or_else(of_unit)
            .or(probed)
            .or_else(|| names.find_map(|(_, name)| self.named(name)))
            .or_else(of_job)
    }

    fn fact(&self, service: &ServiceName, name: &str) -> Option<&Value> {
        self.config.executor.services.get(service)?.get(name)
    }

    /// Returns the only service that passes a test. A guess could restart the wrong one.
    fn only(&self, test: impl Fn(&ServiceName) -> bool) -> Option<ServiceName> {
        let mut found = self.services.iter().filter(|service| test(service));
        found.next().filter(|_| found.next().is_none()).cloned()
    }

    /// Returns the service that has this unit, name or container.
    fn named(&self, name: &str) -> Option<ServiceName> {
        let has = |service: &ServiceName, fact: &str| {
            self.fact(service, fact).and_then(Value::as_str) == Some(name)
        };
        let is_monitored = |service: &ServiceName| {
            let mut all = self.config.telemetry.services.iter();
            all.any(|s| s.name == *service && s.unit.as_deref() == Some(name))
        };
        let stem = name.strip_suffix(".service").unwrap_or(name);
        self.only(|service| has(service, "unit") || is_monitored(service))
            .or_else(|| self.only(|service| service.as_str() == stem))
            .or_else(|| self.only(|service| has(service, "container")))
    }

    /// Returns the service that runs a software, or else another of the same product.
    fn running(&self, software: &str) -> Option<ServiceName> {
        let product = products::of_service(software)?;
        let runs = |service: &ServiceName, test: &dyn Fn(&str) -> bool| {
            let known = self.software.get(service);
            test(known.map_or(service.as_str(), String::as_str))
        };
        let is_of_product = |own: &str| products::of_service(own) == Some(product);
        self.only(|service| runs(service, &|own| own == product.name()))
            .or_else(|| self.only(|service| runs(service, &is_of_product)))
    }
}

/// Adds the host's own reading if that shows the resource as nearly used up. A busy CPU is no
/// fault in itself.
fn confirmed(event: Event, snapshot: &Value) -> Event {
    let series = event.alerted_resource();
    let reading = series.and_then(|series| {
        let name = series.metric.strip_prefix("system.");
        let value = &snapshot["metrics"]["system"][name.filter(|name| *name != "cpu_percent")?];
        let mount = series.labels.get("mount");
        mount.map_or(value, |mount| &value[mount]).as_f64()
    });
    let percent = reading.filter(|percent| *percent >= CONFIRMING_PERCENT);
    event.with("measured_percent", percent.map(|p| p.round() as i64))
}

#[cfg(test)]
mod tests {
    use super::*;
    use hale_model::Timestamp;
    use hale_model::signal::{Signal, SignalState, Upstream};
    use serde_json::json;

    const CONFIG: &str = r#"
        [services.orders-db]
        unit = "postgresql@15-main.service"
        [services.pool]
        unit = "pgbouncer.service"
        [services.shop]
        unit = "gunicorn.service"
        health_url = "http://127.0.0.1:8000/up"
        [services.node]
        port = 9100
        [[alerts]]
        names = ["Checkout*"]
        symptom = "service_down"
        service = "shop"
    "#;

    /// Interprets an alert that is written as its name and its labels.
    fn interpreted(alert: &str) -> Event {
        let config = Config::parse("hale.toml".as_ref(), CONFIG).unwrap();
        let (name, labels) = alert.split_once(' ').unwrap();
        let at = Timestamp::default();
        let signal = Signal {
            key: alert.into(),
            at,
            state: SignalState::Firing,
            hosts: vec![],
            service: None,
            level: if name.starts_with("Target") {
                Level::Error
            } else {
                Level::Critical
            },
            name: name.into(),
            message: "it fires".into(),
        };
        let signal = signal.with_labels(labels.split(' ').filter_map(|l| l.split_once('=')));
        let system = json!({"cpu_percent": 99.0, "disk_usage_percent": {"/": 41.0, "/srv": 92.6}});
        let mut batch = Batch {
            host: "db-1".parse().unwrap(),
            at,
            samples: vec![],
            events: vec![super::super::event(Upstream::Alertmanager, &signal, at)],
            snapshot: json!({"metrics": {"system": system}}),
            dropped: 0,
            is_extra: false,
        };
        let locate = |_: &Event, address: &str| match address {
            "http://db-1:8000/" => "shop".parse().ok(),
            "db-1:9100" => "node".parse().ok(),
            _ => None,
        };
        interpret(&config.settled("db-1").unwrap(), &locate, &mut batch);
        batch.events[0].check_against_kind().unwrap();
        batch.events.remove(0)
    }

    #[test]
    fn an_alert_gets_the_service_that_hale_would_report() {
        let cases = "\
            PostgresqlDown job=postgres instance=db-1:9187 -> orders-db service_down
            SlowQueries job=postgres -> orders-db -
            SlowQueries job=postgres namespace=a -> - -
            NodeSystemdServiceFailed job=node name=gunicorn.service -> shop unit_failed
            NodeSystemdServiceFailed job=node name=backup.service -> backup unit_failed
            BlackboxProbeFailed job=blackbox instance=http://db-1:8000/ -> shop service_down
            BlackboxProbeFailed job=blackbox instance=https://db-1/ -> - -
            BlackboxProbeFailed job=shop instance=https://shop.partner.example/ -> - -
            ShopIsSlow instance=http://db-1:8000/ -> shop -
            TargetDown instance=db-1:9100 -> node service_down
            CheckoutFails job=node -> shop service_down
            RedisDown job=redis -> - -
            HostOutOfDiskSpace job=node mountpoint=/ -> - disk_full
            HostOutOfDiskSpace hale_service=shop -> shop disk_full";
        for case in cases.lines() {
            let (alert, expected) = case.trim().split_once(" -> ").unwrap();
            let event = interpreted(alert);
            let service = event.service.as_ref().map_or("-", |s| s.as_str());
            let symptom = event.alert_symptom().map_or("-", |s| s.name);
            assert_eq!(format!("{service} {symptom}"), expected, "{alert}");
        }
    }

    #[test]
    fn only_a_critical_alert_that_a_local_service_is_down_is_an_outage() {
        for (alert, seconds) in [
            ("BlackboxProbeFailed instance=http://db-1:8000/", Some(360)),
            ("GatusDown instance=http://db-1:8000/", Some(180)),
            ("BlackboxProbeFailed hale_service=unknown", None),
            (
                "BlackboxSslCertificateExpired instance=http://db-1:8000/",
                None,
            ),
            ("TargetDown instance=db-1:9100", None),
        ] {
            let outage = interpreted(alert).outage_alert();
            assert_eq!(
                outage.map(|o| o.resolves_within.as_secs()),
                seconds,
                "{alert}"
            );
        }
    }

    #[test]
    fn only_a_reading_of_the_same_resource_confirms_an_alert() {
        for (alert, expected) in [
            ("HostOutOfDiskSpace mountpoint=/srv", Some(json!(93))),
            ("HostOutOfDiskSpace mountpoint=/", None),
            ("HostOutOfDiskSpace mountpoint=/gone", None),
            ("HostOutOfDiskSpace measured_percent=99", None),
            ("HostOutOfInodes mountpoint=/srv", None),
            ("HostHighCpuLoad job=node", None),
        ] {
            let measured = interpreted(alert).fields.remove("measured_percent");
            assert_eq!(measured, expected, "{alert}");
        }
    }

    #[test]
    fn a_device_is_an_interface_only_in_an_alert_about_the_network() {
        let interface = |alert| interpreted(alert).labels().remove("interface");
        assert_eq!(interface("NodeNetworkDown device=eth1").unwrap(), "eth1");
        assert_eq!(interface("NodeDiskIOSaturation device=sda"), None);
    }
}

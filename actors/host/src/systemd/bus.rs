//! Follows systemd over the system bus (org.freedesktop.systemd1(5)).

use super::{Properties, invocation};
use crate::ReadError;
use futures_util::StreamExt;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;
use zbus::{Connection, Message, MessageStream, ObjectPath, Variant};

const SYSTEMD: &str = "org.freedesktop.systemd1";
const MANAGER: (&str, &str) = (
    "/org/freedesktop/systemd1",
    "org.freedesktop.systemd1.Manager",
);
const PROPERTIES: &str = "org.freedesktop.DBus.Properties";
/// The units that can provide the bus.
const BROKERS: [&str; 2] = ["dbus.service", "dbus-broker.service"];
/// The signals after which a unit may differ. `UnitNew` is none, because a query itself causes it.
const SIGNALS: [&str; 4] = [
    "PropertiesChanged",
    "JobRemoved",
    "UnitFilesChanged",
    "Reloading",
];
/// A bus that hangs delays the detection of a failed unit by this long, once.
const TIMEOUT: Duration = Duration::from_secs(2);

/// A row of `ListUnits`, which begins with the unit's name.
type Listed<'a> = (
    &'a str,
    &'a str,
    &'a str,
    &'a str,
    &'a str,
    &'a str,
    ObjectPath<'a>,
    u32,
    &'a str,
    ObjectPath<'a>,
);

/// A subscription to systemd's signals, and the connection for queries.
#[derive(Debug)]
pub struct Bus {
    connection: Connection,
    has_signal: Arc<AtomicBool>,
    _listeners: JoinSet<()>,
}

impl Bus {
    /// Subscribes, if the bus is running. A connection would start one that someone has stopped.
    pub async fn connect() -> Result<Self, ReadError> {
        if BROKERS.into_iter().all(|unit| invocation(unit).is_none()) {
            return Err(ReadError::Absent("the system bus is not running".into()));
        }
        bounded(Box::pin(Self::subscribe())).await
    }

    async fn subscribe() -> zbus::Result<Self> {
        let connection = Connection::system().await?;
        let (has_signal, mut listeners) = (Arc::new(AtomicBool::new(true)), JoinSet::new());

        // Unread signals would block the responses behind them.
        for member in SIGNALS {
            let rule = format!("type='signal',sender='{SYSTEMD}',member='{member}'");
            let signals = MessageStream::for_match_rule(rule.as_str(), &connection, None).await?;
            let has_signal = Arc::clone(&has_signal);
            listeners.spawn(signals.for_each(move |_| {
                has_signal.store(true, Ordering::Relaxed);
                std::future::ready(())
            }));
        }

        let (path, interface) = MANAGER;
        connection
            .call_method(Some(SYSTEMD), path, Some(interface), "Subscribe", &())
            .await?;
        Ok(Self {
            connection,
            has_signal,
            _listeners: listeners,
        })
    }

    /// Returns whether a unit may have changed since the last call.
    pub fn take_signal(&self) -> bool {
        self.has_signal.swap(false, Ordering::Relaxed) || self.connection.is_closed()
    }

    /// Like [`super::Systemd::list_units`].
    pub async fn list_units(&self, states: &str) -> Result<Vec<String>, ReadError> {
        let states = Vec::from_iter(states.split(','));
        let body = self
            .call(MANAGER, "ListUnitsFiltered", &states)
            .await?
            .body();
        let rows: Vec<Listed<'_>> = body.deserialize().map_err(unreadable)?;

        let mut names = Vec::from_iter(rows.into_iter().map(|row| row.0.to_owned()));
        names.sort();
        Ok(names)
    }

    /// Like [`super::Systemd::show`], for full names and for properties that `systemctl` prints as
    /// they are. It formats durations, dates and commands, which this does not.
    pub async fn show(
        &self,
        units: &[&String],
        properties: &str,
    ) -> Result<Vec<Properties>, ReadError> {
        let mut shown = vec![];
        for unit in units {
            // One call for all properties, so that they are from the same moment.
            let body = self
                .call((&path_of(unit), PROPERTIES), "GetAll", &"")
                .await?
                .body();
            let all: HashMap<&str, Variant<'_>> = body.deserialize().map_err(unreadable)?;
            let pair = |name: &str| Some((name.to_owned(), text(all.get(name)?)?));
            shown.push(Properties(properties.split(',').filter_map(pair).collect()));
        }
        Ok(shown)
    }

    async fn call(
        &self,
        (path, interface): (&str, &str),
        method: &str,
        argument: &(impl serde::Serialize + zbus::DynamicType),
    ) -> Result<Message, ReadError> {
        let call =
            self.connection
                .call_method(Some(SYSTEMD), path, Some(interface), method, argument);
        bounded(Box::pin(call)).await
    }
}

async fn bounded<T>(call: impl Future<Output = zbus::Result<T>>) -> Result<T, ReadError> {
    let response = tokio::time::timeout(TIMEOUT, call).await;
    response.map_err(unreadable)?.map_err(unreadable)
}

fn unreadable(error: impl std::fmt::Display) -> ReadError {
    ReadError::Unreadable(format!("cannot query systemd over D-Bus: {error}"))
}

/// Returns a unit's object path (sd_bus_path_encode(3)).
fn path_of(unit: &str) -> String {
    let escape = |(position, byte): (usize, u8)| match byte.is_ascii_alphabetic()
        || position > 0 && byte.is_ascii_digit()
    {
        true => char::from(byte).to_string(),
        false => format!("_{byte:02x}"),
    };
    let label: String = unit.bytes().enumerate().map(escape).collect();
    format!("{}/unit/{label}", MANAGER.0)
}

/// Formats a value as `systemctl show` does. An array of bytes is an ID.
fn text(value: &Variant<'_>) -> Option<String> {
    Some(match value {
        Variant::Str(text) => text.to_string(),
        Variant::Bool(is_set) => if *is_set { "yes" } else { "no" }.to_owned(),
        Variant::U8(byte) => format!("{byte:02x}"),
        Variant::I32(number) => number.to_string(),
        Variant::U32(number) => number.to_string(),
        Variant::U64(number) => number.to_string(),
        Variant::Array(items) => {
            let is_id = matches!(items.first(), Some(Variant::U8(_)));
            let items: Vec<String> = items.iter().map(text).collect::<Option<_>>()?;
            items.join(if is_id { "" } else { " " })
        }
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_values_have_the_form_of_systemd() {
        let path = "/org/freedesktop/systemd1/unit/_3389_2dds_40a_5f1_2eservice";
        assert_eq!(path_of("389-ds@a_1.service"), path);

        let shown = |value: Variant<'_>| text(&value).unwrap();
        assert_eq!(shown(vec![0x0a_u8, 0xff].into()), "0aff");
        assert_eq!(
            shown(vec!["a.socket", "a.timer"].into()),
            "a.socket a.timer"
        );
        assert_eq!(shown(false.into()), "no");
    }
}

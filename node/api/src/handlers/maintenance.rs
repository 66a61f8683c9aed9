//! Handlers of the maintenance window routes.

use super::Answered;
use crate::call::Call;
use crate::request::validate_name;
use crate::response::envelopes::Windows;

pub(crate) async fn windows(c: Call) -> Answered {
    let windows = c.backend().windows(c.consistency()).await?;
    c.json(&Windows { windows })
}

pub(crate) async fn start_window(c: Call) -> Answered {
    c.json(&c.backend().start_window(c.body()?).await?)
}

pub(crate) async fn end_window(c: Call) -> Answered {
    let id: String = c.part("id")?;
    validate_name("window ID", &id)?;
    c.json(&c.backend().end_window(id, c.body()?).await?)
}

//! The route table: every path with its parameters, request body, response and permission.

mod audit;
mod cluster;
mod console;
mod identity;
mod incidents;

use super::Route;
use std::sync::LazyLock;

/// Every method of every path.
pub static ROUTES: LazyLock<Vec<Route>> = LazyLock::new(|| {
    let parts = [
        incidents::routes(),
        audit::routes(),
        cluster::routes(),
        console::routes(),
        identity::routes(),
    ];
    parts.into_iter().flatten().collect()
});

//! The route table: every path with its parameters, request body, response and permission.

mod audit;
mod cluster;
mod console;
mod identity;
mod incidents;

use super::Route;

const PARTS: &[&[Route]] = &[
    incidents::ROUTES,
    audit::ROUTES,
    cluster::ROUTES,
    console::ROUTES,
    identity::ROUTES,
];

/// Every method of every path.
pub static ROUTES: &[Route] = &{
    let mut all = [PARTS[0][0]; count(PARTS)];
    concatenate(PARTS, &mut all);
    all
};

const fn count(parts: &[&[Route]]) -> usize {
    match parts {
        [] => 0,
        [first, rest @ ..] => first.len() + count(rest),
    }
}

const fn concatenate(parts: &[&[Route]], all: &mut [Route]) {
    if let [first, rest @ ..] = parts {
        let (head, tail) = all.split_at_mut(first.len());
        head.copy_from_slice(first);
        concatenate(rest, tail);
    }
}

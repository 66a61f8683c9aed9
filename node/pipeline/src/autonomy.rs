//! Autonomy levels: how much each playbook may do, and the evidence that promotes it.

mod consent;
mod forecast;
pub mod levels;
pub(super) mod promotion;
pub(super) mod shadow;
mod standing;
pub mod unattended;

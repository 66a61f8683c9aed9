//! What the person on call receives.

mod delivery;
mod digest;
mod outages;
mod paging;

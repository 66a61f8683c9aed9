//! What the person on call receives.

mod delivery;
mod outages;
mod paging;

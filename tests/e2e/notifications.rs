//! What the person on call receives.

mod delivery;
mod paging;

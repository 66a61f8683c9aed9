//! Text analysis that correlation, embedding and ranking share.

pub mod products;
pub mod words;

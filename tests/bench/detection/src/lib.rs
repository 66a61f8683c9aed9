//! Measures the accuracy and the cost of anomaly detection.

pub mod labelled;
pub mod stories;

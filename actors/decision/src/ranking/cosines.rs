//! Maps an external model's similarities to the embedded model's scale.
//!
//! The coefficients are fitted to the embedded model's cosines, and every model has its own scale.
//! The external model therefore only orders the playbooks, which receive the embedded model's values
//! in that order. This quantile normalisation (Bolstad et al., Bioinformatics 19(2), 2003) keeps
//! every cosine within the calibrated range.

use super::features::Similar;

/// An external model's similarity of one text to each entry's description and closest sentence.
#[derive(Debug, Clone, PartialEq)]
pub struct Cosines(pub(super) Vec<(f32, f32)>);

impl Cosines {
    /// Redistributes the candidates' cosines in the external model's order.
    pub(crate) fn reorder(&self, similar: &mut [(usize, Similar)]) {
        redistribute(similar, |entry| self.0[entry].0, |s| &mut s.dense);
        redistribute(similar, |entry| self.0[entry].1, |s| &mut s.sentence);
    }
}

/// Ties keep the embedded model's order.
fn redistribute(
    similar: &mut [(usize, Similar)],
    other: impl Fn(usize) -> f32,
    own: impl Fn(&mut Similar) -> &mut f64,
) {
    let slots = similar.iter_mut().map(|(e, s)| (other(*e), own(s)));
    let mut slots: Vec<(f32, &mut f64)> = slots.collect();
    let mut values: Vec<f64> = slots.iter().map(|(_, own)| **own).collect();
    values.sort_by(f64::total_cmp);
    slots.sort_by(|a, b| a.0.total_cmp(&b.0).then(a.1.total_cmp(b.1)));
    for ((_, own), value) in slots.into_iter().zip(values) {
        *own = value;
    }
}

//! What was learned of how a text that tells of trouble relates to one that tells what a playbook is
//! for: a bilinear form beside the plain cosine, fitted by `model/fit.py` on labelled incidents.
//!
//! `model/relation.bin` and `model/glance.bin`: a scale (`f32`, little-endian) for each of [`DIMENSIONS`] rows, then the rows
//! as `i8`.

use super::linear::LANES;
use super::weights::{Cursor, Matrix};
use super::{BadModel, DIMENSIONS, Embedding, maths};
use wide::bytemuck::{cast_slice, cast_slice_mut};
use wide::i16x16;

/// For the network's embeddings of troubles.
pub(super) static OF_EMBEDDINGS: &[u8] = include_bytes!("../../model/relation.bin");
/// For troubles at a glance.
pub(super) static OF_GLANCES: &[u8] = include_bytes!("../../model/glance.bin");

/// The form `tᵀ·W·p` of the vectors of a trouble and of a playbook. Its value is part of the log-odds
/// that the one is mended by the other.
#[derive(Debug)]
pub struct Relation(Matrix);

/// One side of the form filled in.
#[derive(Debug, Clone, PartialEq)]
pub struct Related(Vec<f32>);

impl Relation {
    pub(super) fn read(file: &'static [u8]) -> Result<Self, BadModel> {
        let mut cursor = Cursor::of(file);
        let matrix = cursor.matrix(DIMENSIONS, DIMENSIONS)?;
        cursor.finished()?;
        Ok(Self(matrix))
    }

    /// What the trouble looks for.
    pub fn of(&self, trouble: &Embedding) -> Related {
        let mut sought = Related(vec![0.0; DIMENSIONS]);
        for (row, value) in trouble.values().iter().enumerate() {
            sought.add(&self.0, row, *value);
        }
        sought
    }

    /// What a playbook mends: the other side, for many troubles and few playbooks.
    pub fn to(&self, playbook: &Embedding) -> Related {
        let row = |(row, scale): (usize, &f32)| {
            let weights = self.0.row(row).iter().map(|w| f32::from(w.cast_signed()));
            let sum: f32 = weights.zip(playbook.values()).map(|(w, v)| w * v).sum();
            scale * sum
        };
        Related(self.0.scales.iter().enumerate().map(row).collect())
    }
}

impl Related {
    /// Adds a multiple of a row.
    pub(super) fn add(&mut self, matrix: &Matrix, row: usize, times: f32) {
        let factor = times * matrix.scales[row];
        for (sum, w) in self.0.iter_mut().zip(matrix.row(row)) {
            *sum += factor * f32::from(w.cast_signed());
        }
    }

    /// How well the other side's text fits.
    pub fn to(&self, other: &Embedding) -> f64 {
        f64::from(maths::dot(&self.0, other.values()))
    }
}

/// What many playbooks mend, rounded to 16 bits: each glance compares a trouble with all of them.
#[derive(Debug)]
pub struct Mends(Vec<Compact>);

/// A vector in whole numbers, with the scale that gives its values.
#[derive(Debug)]
struct Compact {
    scale: f32,
    values: [i16x16; DIMENSIONS / LANES],
}

/// How long a rounded vector may be: the product of two, and any part of its sum, then fits an `i32`
/// (the inequality of Cauchy and Schwarz).
const LONGEST: f32 = 32_000.0;

impl Compact {
    fn of(values: &[f32]) -> Self {
        let length = maths::dot(values, values).sqrt();
        let scale = if length > 0.0 { length / LONGEST } else { 1.0 };
        let mut rounded = [i16x16::ZERO; DIMENSIONS / LANES];
        maths::scaled(values, 1.0 / scale, cast_slice_mut(&mut rounded));
        Self {
            scale,
            values: rounded,
        }
    }
}

impl FromIterator<Related> for Mends {
    fn from_iter<T: IntoIterator<Item = Related>>(all: T) -> Self {
        Self(all.into_iter().map(|one| Compact::of(&one.0)).collect())
    }
}

impl Mends {
    /// How well a trouble fits each of some, by their places.
    ///
    /// # Panics
    /// If there is no such place.
    pub fn each_to(&self, chosen: &[usize], trouble: &Embedding) -> Vec<f64> {
        let trouble = Compact::of(trouble.values());
        let rows = || chosen.iter().map(|i| &self.0[*i]);
        let values = rows().map(|row| &row.values[..]);
        let mut products = Vec::with_capacity(chosen.len());
        #[cfg(target_arch = "x86_64")]
        let is_done = super::avx2::dots(values.clone(), &trouble.values, &mut products);
        #[cfg(not(target_arch = "x86_64"))]
        let is_done = false;
        if !is_done {
            let by = cast_slice(&trouble.values);
            products.extend(values.map(|row| maths::dot_i16(cast_slice(row), by)));
        }
        let fit =
            |(product, row): (i32, &Compact)| f64::from(product as f32 * row.scale * trouble.scale);
        products.into_iter().zip(rows()).map(fit).collect()
    }
}

#[cfg(test)]
mod tests {
    use crate::embed::Embedder;

    #[test]
    fn both_sides_of_the_form_give_the_same() {
        let embedder = Embedder::embedded().unwrap();
        let [trouble, playbook] = ["redis is down", "restarts redis"].map(|t| embedder.embed(t));
        let relation = embedder.relation();
        let (one, other) = (
            relation.of(&trouble).to(&playbook),
            relation.to(&playbook).to(&trouble),
        );
        assert!((one - other).abs() < 1e-3, "{one} {other}");
    }

    #[test]
    fn rounded_playbooks_fit_as_they_do_exactly() {
        let embedder = Embedder::embedded().unwrap();
        let relation = embedder.relation_of_glances();
        let playbooks = ["restarts redis", "frees the disk", "renews a certificate"];
        let exact = || playbooks.iter().map(|t| relation.to(&embedder.embed(t)));
        let trouble = embedder.glance(&crate::words::split("the disk is full"));
        let rounded = exact().collect::<super::Mends>();
        for (exact, found) in exact().zip(rounded.each_to(&[0, 1, 2], &trouble)) {
            // Rounding is to a part of a vector's length: three such steps are allowed.
            let step = super::maths::dot(&exact.0, &exact.0).sqrt() / super::LONGEST;
            let exact = exact.to(&trouble);
            let is_near = (exact - found).abs() < f64::from(3.0 * step);
            assert!(is_near, "{exact} {found} {step}");
        }
    }

    #[test]
    fn what_mends_a_trouble_is_nearer_to_it_than_what_shares_its_words() {
        let embedder = Embedder::embedded().unwrap();
        let sought = |text| embedder.relation().of(&embedder.embed(text));
        let leads = |trouble, right, wrong| {
            let [right, wrong] = [right, wrong].map(|t| sought(trouble).to(&embedder.embed(t)));
            assert!(right > wrong, "{trouble}: {right} {wrong}");
        };
        leads(
            "connect ECONNREFUSED redis",
            "Redis is down or refuses connections. Restarts the service.",
            "The number of client connections of Redis reached its limit. Closes idle clients.",
        );
    }
}

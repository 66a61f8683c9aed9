//! The linear layer, `x · Wᵀ + b`. It dominates the run time, so it uses integer SIMD.

use super::BadModel;
#[cfg(target_arch = "x86_64")]
use super::avx2;
use super::maths::{dot_i16, largest_of, scaled};
use super::weights::{Cursor, Matrix};
use wide::bytemuck::{cast_slice, cast_slice_mut};
use wide::i16x16;

/// Rows of weights per block.
pub(crate) const OUTPUTS: usize = 4;
/// Rows of activations per block.
pub(crate) const ROWS: usize = 2;
/// 16-bit values per register.
pub(crate) const LANES: usize = 16;

#[derive(Debug)]
pub(crate) struct Linear {
    weight: Matrix,
    bias: Vec<f32>,
}

/// Quantized activations with one scale per row. The last block is padded with rows of zeros.
pub(crate) struct Rounded {
    /// The number of rows without the padding.
    rows: usize,
    scales: Vec<f32>,
    /// Stored as SIMD vectors, so that loads are aligned.
    values: Vec<i16x16>,
}

impl Rounded {
    /// Quantizes rows. `columns` must be a multiple of [`LANES`].
    pub(crate) fn of(x: &[f32], columns: usize) -> Self {
        // The largest magnitude for which `columns` products with an i8 can't overflow an i32.
        let largest = (f64::from(i32::MAX) / (127.0 * columns as f64)).min(32_767.0);
        let largest = largest.floor() as f32;
        let rows = x.len() / columns;
        let whole = rows.next_multiple_of(ROWS);
        let mut scales = vec![0.0; whole];
        let mut values = vec![i16x16::ZERO; whole * columns / LANES];
        let out = cast_slice_mut::<_, i16>(&mut values).chunks_exact_mut(columns);
        for ((row, out), scale) in x.chunks_exact(columns).zip(out).zip(&mut scales) {
            let max = largest_of(row);
            *scale = if max > 0.0 { max / largest } else { 1.0 };
            let inverse = 1.0 / *scale;
            scaled(row, inverse, out);
        }
        Self {
            rows,
            scales,
            values,
        }
    }
}

impl Linear {
    pub(crate) fn read(c: &mut Cursor, rows: usize, columns: usize) -> Result<Self, BadModel> {
        if !rows.is_multiple_of(OUTPUTS) || !columns.is_multiple_of(LANES) {
            return Err(BadModel("a matrix has a partial block"));
        }
        Ok(Self {
            weight: c.matrix(rows, columns)?,
            bias: c.vector(rows)?,
        })
    }

    /// Returns the length of an input row.
    pub(crate) fn columns(&self) -> usize {
        self.weight.columns
    }

    /// Computes `x · Wᵀ + b` for every row of `x`.
    pub(crate) fn apply(&self, x: &Rounded) -> Vec<f32> {
        let mut out = vec![0.0; x.scales.len() * self.bias.len()];
        #[cfg(target_arch = "x86_64")]
        let is_done = avx2::apply(self, x, &mut out);
        #[cfg(not(target_arch = "x86_64"))]
        let is_done = false;
        if !is_done {
            self.products(x, &mut out, widen, |_| (), portable);
        }
        out.truncate(x.rows * self.bias.len());
        out
    }

    /// Widens each block of weights once and multiplies it with all of `x`, including the padding.
    /// The next block's bytes are passed to `fetch`.
    #[inline(always)]
    pub(crate) fn products(
        &self,
        x: &Rounded,
        out: &mut [f32],
        widen: impl Fn(&[u8], &mut [i16x16]),
        fetch: impl Fn(&[u8]),
        block: impl Fn([&[i16x16]; OUTPUTS], [&[i16x16]; ROWS]) -> [[i32; OUTPUTS]; ROWS],
    ) {
        let (length, outputs) = (self.columns() / LANES, self.bias.len());
        let mut wide = vec![i16x16::ZERO; OUTPUTS * length];
        let out = out.as_chunks_mut::<OUTPUTS>().0;
        for at in 0..outputs / OUTPUTS {
            for (o, wide) in wide.chunks_exact_mut(length).enumerate() {
                widen(self.weight.row(at * OUTPUTS + o), wide);
            }
            let (w01, w23) = wide.split_at(2 * length);
            let ((w0, w1), (w2, w3)) = (w01.split_at(length), w23.split_at(length));
            let scales = self.weight.scales.as_chunks::<OUTPUTS>().0[at];
            let biases = self.bias.as_chunks::<OUTPUTS>().0[at];
            let next = self.weight.row_range((at + 1) * OUTPUTS, OUTPUTS);
            let share = next.len().div_ceil((x.scales.len() / ROWS).max(1));
            let mut next = next.chunks(share.max(1));
            for (pair, rows) in x.values.chunks_exact(ROWS * length).enumerate() {
                fetch(next.next().unwrap_or(&[]));
                let (a0, a1) = rows.split_at(length);
                let sums = block([w0, w1, w2, w3], [a0, a1]);
                for (i, sums) in sums.iter().enumerate() {
                    let row = pair * ROWS + i;
                    let of_row = x.scales[row];
                    let value = |o: usize| sums[o] as f32 * (of_row * scales[o]) + biases[o];
                    out[row * outputs / OUTPUTS + at] = std::array::from_fn(value);
                }
            }
        }
    }
}

/// Multiplies a block on any CPU.
fn portable(w: [&[i16x16]; OUTPUTS], a: [&[i16x16]; ROWS]) -> [[i32; OUTPUTS]; ROWS] {
    a.map(|a| w.map(|w| dot_i16(cast_slice(w), cast_slice(a))))
}

fn widen(bytes: &[u8], wide: &mut [i16x16]) {
    for (w, byte) in cast_slice_mut::<_, i16>(wide).iter_mut().zip(bytes) {
        *w = i16::from(*byte as i8);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_linear_layer_matches_the_portable_code() {
        let weights = crate::Weights::read(crate::MODEL).unwrap();
        let mut cursor = weights.tensors();
        let _words = cursor.matrix(weights.tokens, 384).unwrap();
        let x: Vec<f32> = (0..7 * 384)
            .map(|i| ((i * 7919) % 1000) as f32 / 500.0 - 1.0)
            .collect();
        let x = Rounded::of(&x, 384);
        // Arbitrary bytes serve as weights, because only the agreement of both paths matters.
        let layer = Linear {
            weight: cursor.matrix(8, 384).unwrap(),
            bias: vec![0.5; 8],
        };
        let mut portable = vec![0.0; 8 * 8];
        layer.products(&x, &mut portable, super::widen, |_| (), super::portable);
        portable.truncate(7 * 8);
        assert_eq!(layer.apply(&x), portable);
    }
}

//! Histogram buckets of any layout, and the quantiles that they imply.

/// The maximum number of buckets in one histogram.
pub(crate) const MAX_BUCKETS: usize = 512;

/// The observations above `lower` and up to `upper`. The outer bounds can be infinite.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Bucket {
    /// The lower bound.
    pub lower: f64,
    /// The upper bound.
    pub upper: f64,
    /// The number of observations in this bucket alone.
    pub count: f64,
}

impl Bucket {
    /// Returns a positive bucket of an exponential histogram. `index` is OTLP's, which is 1 less
    /// than that of Prometheus.
    pub(crate) fn exponential(scale: i32, index: i32, count: f64) -> Self {
        let width = (-f64::from(scale)).exp2();
        Self {
            lower: (f64::from(index) * width).exp2(),
            upper: ((f64::from(index) + 1.0) * width).exp2(),
            count,
        }
    }

    /// Returns the bucket around 0 of an exponential histogram.
    pub(crate) fn zero(threshold: f64, count: f64) -> Self {
        Self {
            lower: -threshold.abs(),
            upper: threshold.abs(),
            count,
        }
    }

    /// Mirrors the bucket at 0.
    #[must_use]
    pub(crate) fn negated(self) -> Self {
        Self {
            lower: -self.upper,
            upper: -self.lower,
            count: self.count,
        }
    }

    pub(super) fn is_valid(&self) -> bool {
        self.lower <= self.upper && self.count.is_finite() && self.count >= 0.0
    }

    /// Estimates the value below which `share` of the bucket's observations lie, as PromQL's
    /// `histogram_quantile` does for classic histograms.
    fn interpolate(&self, share: f64) -> f64 {
        match (self.lower.is_finite(), self.upper.is_finite()) {
            (true, true) => self.lower + (self.upper - self.lower) * share,
            (true, false) => self.lower,
            (false, _) if self.upper > 0.0 => self.upper * share,
            (false, _) => self.upper,
        }
    }
}

/// Appends the buckets between ascending `bounds`. `counts` has one more item, for the overflow.
pub(crate) fn explicit(bounds: &[f64], counts: impl Iterator<Item = f64>, out: &mut Vec<Bucket>) {
    let mut lower = f64::NEG_INFINITY;
    for (upper, count) in bounds.iter().copied().chain([f64::INFINITY]).zip(counts) {
        out.push(Bucket {
            lower,
            upper,
            count,
        });
        lower = upper;
    }
}

/// Sorts the buckets, joins those with equal bounds and removes empty ones.
pub(super) fn normalize(buckets: &mut Vec<Bucket>) {
    buckets.retain(|bucket| bucket.count > 0.0);
    buckets.sort_unstable_by(|a, b| {
        a.upper
            .total_cmp(&b.upper)
            .then(a.lower.total_cmp(&b.lower))
    });
    buckets.dedup_by(|next, kept| {
        let is_same = (next.lower, next.upper) == (kept.lower, kept.upper);
        kept.count += if is_same { next.count } else { 0.0 };
        is_same
    });
}

/// Normalizes buckets of mixed layouts, and joins neighbors until they are within the limit.
pub(super) fn compact(buckets: &mut Vec<Bucket>) {
    normalize(buckets);
    while buckets.len() > MAX_BUCKETS {
        let join = |pair: &[Bucket]| {
            pair.iter().copied().reduce(|a, b| Bucket {
                lower: a.lower.min(b.lower),
                upper: b.upper,
                count: a.count + b.count,
            })
        };
        *buckets = buckets.chunks(2).filter_map(join).collect();
    }
}

/// Subtracts an earlier state of a cumulative histogram. Both are normalized. An exponential
/// histogram can have become coarser since, so a bucket loses all earlier buckets inside it.
pub(super) fn subtract(buckets: &mut [Bucket], earlier: &[Bucket]) {
    let mut earlier = earlier.iter().peekable();
    for bucket in buckets {
        while let Some(inside) = earlier.next_if(|e| e.upper <= bucket.upper) {
            bucket.count = (bucket.count - inside.count).max(0.0);
        }
    }
}

/// Estimates a quantile of normalized buckets.
pub(super) fn quantile(buckets: &[Bucket], quantile: f64) -> Option<f64> {
    let mut rank = quantile * buckets.iter().map(|b| b.count).sum::<f64>();
    for bucket in buckets {
        if rank <= bucket.count {
            return Some(bucket.interpolate(rank / bucket.count)).filter(|x| x.is_finite());
        }
        rank -= bucket.count;
    }
    None
}

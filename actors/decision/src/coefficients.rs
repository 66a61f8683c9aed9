//! The fitted numbers: weights of the conditional logit and the calibration, made by
//! `model/fit.py` and committed with their version and their reliability table.

use crate::features::{self, Features};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::OnceLock;

const _: () = assert!(features::NAMES.len().is_multiple_of(5));

/// What the calibration sees of a ranking.
pub const CALIBRATION: [&str; 5] = [
    "log_odds",
    "margin_playbook",
    "margin_person",
    "harmless_fall",
    "danger",
];

/// The log-odds of a probability of 0.90, from which a playbook runs unattended.
const UNATTENDED: f64 = 2.197;
/// Up to these log-odds (0.88) a match is told as it was fitted.
const CAUTIOUS_FROM: f64 = 2.0;
/// For so much beyond what has to be reached, the told log-odds catch up with the fitted ones.
const CATCHES_UP: f64 = 0.5;

/// What a match rests on. Of those that are fitted at 0.90 to 0.97 one in twenty-five is wrong, as those figures
/// say: too many to run unattended, unless the host speaks for them too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Support {
    /// The text, and little or nothing that was observed.
    Words,
    /// Several kinds of observation on the host.
    Observations,
}

impl Support {
    /// The fitted log-odds that are told as [`UNATTENDED`]: 0.976 and 0.92.
    const fn needs(self) -> f64 {
        match self {
            Self::Words => 3.7,
            Self::Observations => 2.4,
        }
    }

    /// Fitted log-odds as they are told: never higher, and in the same order.
    fn cautious(self, z: f64) -> f64 {
        let needs = self.needs();
        let before = ((z - CAUTIOUS_FROM) / (needs - CAUTIOUS_FROM)).clamp(0.0, 1.0);
        let beyond = ((z - needs) / CATCHES_UP).clamp(0.0, 1.0);
        z - (needs - UNATTENDED) * (before - beyond)
    }
}

/// One line of the reliability table: of the decisions in a band of confidence, how many were right.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Reliability {
    /// The band's lower end.
    pub from: f64,
    /// The mean confidence in it.
    pub confidence: f64,
    /// The share that was right.
    pub right: f64,
    /// How many there were.
    pub count: u32,
}

/// The file's shape: by name, so that a file of another version is noticed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct CoefficientsFile {
    /// Which fit this is.
    pub version: String,
    /// Of the conditional logit, by the feature's name.
    pub weights: BTreeMap<String, f64>,
    /// Of the calibration: `intercept`, and by the sign's name.
    pub calibration: BTreeMap<String, f64>,
    /// Measured by cross-validation.
    pub reliability: Vec<Reliability>,
}

/// The fitted numbers in the order of the features.
#[derive(Debug, Clone, PartialEq)]
pub struct Coefficients {
    /// Which fit this is.
    pub version: String,
    weights: Features,
    intercept: f64,
    slopes: [f64; CALIBRATION.len()],
    /// Measured by cross-validation.
    pub reliability: Vec<Reliability>,
}

impl Coefficients {
    /// Those in this binary for rankings with the network's embedding.
    pub fn embedded() -> &'static Self {
        static FITTED: OnceLock<Coefficients> = OnceLock::new();
        FITTED.get_or_init(|| Self::read(include_str!("../model/coefficients.json")))
    }

    /// Those for rankings at a glance.
    pub fn of_a_glance() -> &'static Self {
        static FITTED: OnceLock<Coefficients> = OnceLock::new();
        FITTED.get_or_init(|| Self::read(include_str!("../model/glance.json")))
    }

    fn read(text: &str) -> Self {
        serde_json::from_str(text).map_or_else(
            |_| Self::careful(),
            |file: CoefficientsFile| Self::from(&file),
        )
    }

    /// From weights in the order of [`features::NAMES`] and a calibration in that of
    /// [`CALIBRATION`].
    pub fn new(
        version: String,
        weights: Features,
        intercept: f64,
        slopes: [f64; CALIBRATION.len()],
    ) -> Self {
        Self {
            version,
            weights,
            intercept,
            slopes,
            reliability: vec![],
        }
    }

    /// Sure of nothing: everything goes to a person. In place of a file that can't be read.
    fn careful() -> Self {
        Self::new(
            "none".into(),
            [0.0; features::NAMES.len()],
            -10.0,
            [0.0; CALIBRATION.len()],
        )
    }

    /// The conditional logit's score.
    pub fn score(&self, features: &Features) -> f64 {
        // Three sums, which do not wait for each other.
        let [weights, features] = [&self.weights, features].map(|v| v.as_chunks::<5>().0);
        let sums = weights.iter().zip(features).map(|(weights, features)| {
            let products = weights.iter().zip(features).map(|(w, f)| w * f);
            products.sum::<f64>()
        });
        sums.sum()
    }

    /// The probability that the first playbook of a ranking is the right one (Platt, "Probabilistic
    /// Outputs for Support Vector Machines", 1999, over several signs instead of one score).
    pub fn calibrate(&self, signs: &[f64; CALIBRATION.len()], support: Support) -> f64 {
        let z: f64 = self.slopes.iter().zip(signs).map(|(w, s)| w * s).sum();
        1.0 / (1.0 + (-support.cautious(z + self.intercept)).exp())
    }
}

impl From<&CoefficientsFile> for Coefficients {
    fn from(file: &CoefficientsFile) -> Self {
        let weight = |name: &str| file.weights.get(name).copied().unwrap_or(0.0);
        let slope = |name: &str| file.calibration.get(name).copied().unwrap_or(0.0);
        Self {
            version: file.version.clone(),
            weights: features::NAMES.map(weight),
            intercept: file.calibration.get("intercept").copied().unwrap_or(-10.0),
            slopes: CALIBRATION.map(slope),
            reliability: file.reliability.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn caution_lowers_what_is_rather_sure_and_turns_no_order_around() {
        let mut slopes = [0.0; CALIBRATION.len()];
        slopes[0] = 1.0;
        let plain = Coefficients::new(String::new(), [0.0; features::NAMES.len()], 0.0, slopes);
        let told = |z: f64, support| {
            let mut signs = [0.0; CALIBRATION.len()];
            signs[0] = z;
            plain.calibrate(&signs, support)
        };
        let fitted = |z: f64| 1.0 / (1.0 + (-z).exp());
        for support in [Support::Words, Support::Observations] {
            let told = |z| told(z, support);
            for (a, b) in (-60..80).map(|n| (f64::from(n) / 10.0, f64::from(n + 1) / 10.0)) {
                assert!(told(a) < told(b), "{a}");
                assert!(told(a) <= fitted(a), "{a}");
            }
            assert_eq!((told(0.5), told(4.5)), (fitted(0.5), fitted(4.5)));
            assert!(told(2.3) < 0.90 && fitted(2.3) > 0.90);
        }
        assert!(told(3.6, Support::Words) < 0.90 && told(3.8, Support::Words) > 0.90);
        assert!(told(2.5, Support::Observations) > 0.90);
    }

    #[test]
    fn the_committed_coefficients_know_every_feature() {
        let text = include_str!("../model/coefficients.json");
        let file: CoefficientsFile = serde_json::from_str(text).unwrap();
        assert!(
            features::NAMES
                .iter()
                .all(|n| file.weights.contains_key(*n))
        );
        assert!(
            CALIBRATION
                .iter()
                .all(|n| file.calibration.contains_key(*n))
        );
        assert_eq!(Coefficients::embedded().version, file.version);
    }

    #[test]
    fn the_reliability_table_holds_where_playbooks_run_unattended() {
        let table = &Coefficients::embedded().reliability;
        let unattended = table.iter().filter(|r| r.from >= 0.9);
        let (right, all) = unattended.fold((0.0, 0.0), |(right, all), r| {
            (
                right + r.right * f64::from(r.count),
                all + f64::from(r.count),
            )
        });
        assert!(all >= 100.0 && right / all >= 0.98, "{right} of {all}");
    }

    #[test]
    fn coefficients_that_cannot_be_read_are_sure_of_nothing() {
        let signs = [6.0; CALIBRATION.len()];
        assert!(Coefficients::careful().calibrate(&signs, Support::Observations) < 0.01);
    }
}

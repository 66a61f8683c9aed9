//! The weights of the conditional logit and of the calibration. `model/fit.py` writes them, with a
//! version and a reliability table.

use super::features::{self, Features};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::OnceLock;

const _: () = assert!(features::NAMES.len().is_multiple_of(5));

/// The inputs of the calibration.
pub const CALIBRATION: [&str; 5] = [
    "log_odds",
    "margin_playbook",
    "margin_person",
    "harmless_fall",
    "danger",
];

/// The log-odds of a probability of 0.90, from which a playbook runs unattended.
const UNATTENDED: f64 = 2.197;
/// Log-odds (a probability of 0.88) up to which the fitted value is reported unchanged.
const DISCOUNT_START: f64 = 2.0;
/// Distance above the required log-odds at which the reported value equals the fitted one again.
const CONVERGENCE_RANGE: f64 = 0.5;

/// The basis of a match. Of matches fitted at 0.90 to 0.97, 1 in 25 is wrong. That is too many for
/// unattended runs, unless observations on the host support them too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Support {
    /// Text, with few or no observations.
    Words,
    /// Several kinds of observation on the host.
    Observations,
}

impl Support {
    /// Returns the fitted log-odds that are reported as [`UNATTENDED`] (0.976 and 0.92).
    const fn required(self) -> f64 {
        match self {
            Self::Words => 3.7,
            Self::Observations => 2.4,
        }
    }

    /// Maps fitted log-odds to reported ones. The mapping is monotonic and never raises a value.
    fn discounted(self, z: f64) -> f64 {
        let required = self.required();
        let before = ((z - DISCOUNT_START) / (required - DISCOUNT_START)).clamp(0.0, 1.0);
        let beyond = ((z - required) / CONVERGENCE_RANGE).clamp(0.0, 1.0);
        z - (required - UNATTENDED) * (before - beyond)
    }
}

/// A row of the reliability table: the accuracy of the decisions in one band of confidence.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Reliability {
    /// The band's lower end.
    pub from: f64,
    /// The mean confidence in it.
    pub confidence: f64,
    /// The share of correct decisions.
    pub right: f64,
    /// The number of decisions.
    pub count: u32,
}

/// The file format. Values are keyed by name, so that a version mismatch can be detected.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct CoefficientsFile {
    /// The version of the fit.
    pub version: String,
    /// The weights of the conditional logit, by feature.
    pub weights: BTreeMap<String, f64>,
    /// The calibration's `intercept` and its slope for each input.
    pub calibration: BTreeMap<String, f64>,
    /// Measured by cross-validation.
    pub reliability: Vec<Reliability>,
}

/// The fitted numbers in the order of the features.
#[derive(Debug, Clone, PartialEq)]
pub struct Coefficients {
    /// The version of the fit.
    pub version: String,
    weights: Features,
    intercept: f64,
    slopes: [f64; CALIBRATION.len()],
    /// Measured by cross-validation.
    pub reliability: Vec<Reliability>,
}

impl Coefficients {
    /// Returns the coefficients for ranking with the embedding model.
    pub fn embedded() -> &'static Self {
        static FITTED: OnceLock<Coefficients> = OnceLock::new();
        FITTED.get_or_init(|| Self::read(include_str!("../../model/coefficients.json")))
    }

    /// Returns the coefficients for first-stage ranking.
    pub fn first_stage() -> &'static Self {
        static FITTED: OnceLock<Coefficients> = OnceLock::new();
        FITTED.get_or_init(|| Self::read(include_str!("../../model/glance.json")))
    }

    /// Parses a file. An invalid one counts as empty, which escalates everything.
    fn read(text: &str) -> Self {
        Self::from(&serde_json::from_str::<CoefficientsFile>(text).unwrap_or_default())
    }

    /// Returns the score of the conditional logit.
    pub fn score(&self, features: &Features) -> f64 {
        // Three independent sums shorten the dependency chain.
        let [weights, features] = [&self.weights, features].map(|v| v.as_chunks::<5>().0);
        let sums = weights.iter().zip(features).map(|(weights, features)| {
            let products = weights.iter().zip(features).map(|(w, f)| w * f);
            products.sum::<f64>()
        });
        sums.sum()
    }

    /// Returns the probability that the first playbook is correct. This is Platt scaling
    /// ("Probabilistic Outputs for Support Vector Machines", 1999) with several inputs.
    pub fn calibrate(
        &self,
        calibration_inputs: &[f64; CALIBRATION.len()],
        support: Support,
    ) -> f64 {
        let z: f64 = self
            .slopes
            .iter()
            .zip(calibration_inputs)
            .map(|(w, s)| w * s)
            .sum();
        1.0 / (1.0 + (-support.discounted(z + self.intercept)).exp())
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
    fn the_discount_lowers_borderline_confidence_and_preserves_order() {
        let mut slopes = [0.0; CALIBRATION.len()];
        slopes[0] = 1.0;
        let plain = Coefficients {
            intercept: 0.0,
            slopes,
            ..Coefficients::read("")
        };
        let reported = |z: f64, support| {
            let mut calibration_inputs = [0.0; CALIBRATION.len()];
            calibration_inputs[0] = z;
            plain.calibrate(&calibration_inputs, support)
        };
        let fitted = |z: f64| 1.0 / (1.0 + (-z).exp());
        for support in [Support::Words, Support::Observations] {
            let reported = |z| reported(z, support);
            for (a, b) in (-60..80).map(|n| (f64::from(n) / 10.0, f64::from(n + 1) / 10.0)) {
                assert!(reported(a) < reported(b), "{a}");
                assert!(reported(a) <= fitted(a), "{a}");
            }
            assert_eq!((reported(0.5), reported(4.5)), (fitted(0.5), fitted(4.5)));
            assert!(reported(2.3) < 0.90 && fitted(2.3) > 0.90);
        }
        assert!(reported(3.6, Support::Words) < 0.90 && reported(3.8, Support::Words) > 0.90);
        assert!(reported(2.5, Support::Observations) > 0.90);
    }

    #[test]
    fn the_committed_coefficients_cover_every_feature() {
        let text = include_str!("../../model/coefficients.json");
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
    fn unreadable_coefficients_give_no_confidence() {
        let calibration_inputs = [6.0; CALIBRATION.len()];
        assert!(
            Coefficients::read("{").calibrate(&calibration_inputs, Support::Observations) < 0.01
        );
    }
}

//! The part of a playbook that listing and ranking need.
//!
//! The binary's build script packs the headers of the built-in playbooks, so a node starts without
//! parsing them.

use crate::steps::service::ServiceOperation;
use crate::steps::systemd_unit::UnitOperation;
use crate::{Action, Impact, Playbook, Probe, Proof, Remedy, Signature, Step, Weight};
use flate2::Compression;
use flate2::bufread::{DeflateDecoder, DeflateEncoder};
use hale_model::{Digest, PlaybookName, Route};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::io::{self, Read};

/// A playbook without its parameters and steps.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Header {
    /// See [`Playbook::name`].
    pub name: PlaybookName,
    /// See [`Playbook::digest`].
    pub digest: Digest,
    /// See [`Playbook::version`].
    pub version: String,
    /// See [`Playbook::description`].
    pub description: String,
    /// See [`Playbook::tags`].
    pub tags: Vec<String>,
    /// See [`Playbook::services`].
    pub services: Vec<String>,
    /// See [`Playbook::aliases`].
    pub aliases: Vec<String>,
    /// See [`Playbook::not_when`].
    pub not_when: Vec<String>,
    /// See [`Playbook::signature`].
    pub signature: Signature,
    /// See [`Playbook::idempotent`].
    pub idempotent: bool,
    /// See [`Playbook::max_route`].
    pub max_route: Route,
    /// See [`Playbook::proof`].
    pub proof: Proof,
    /// See [`Playbook::is_experimental`].
    pub is_experimental: bool,
    /// See [`Playbook::group`].
    pub group: crate::Group,
    /// Whether it is a general restart with the checks of certain products.
    pub is_product_restart: bool,
    /// See [`Playbook::service_keys`].
    pub service_keys: BTreeSet<String>,
    /// See [`Playbook::effective_impact`].
    pub impact: Impact,
    /// See [`Playbook::remedy`].
    pub remedy: Remedy,
    /// See [`Playbook::treats`].
    pub treats: Vec<hale_model::cause::Kind>,
    /// See [`Playbook::is_ranked`].
    pub is_ranked: bool,
    /// Whether the first step restarts the unit of the incident's service.
    pub begins_with_a_restart: bool,
    /// Whether any step restarts it.
    pub restarts: bool,
    /// The names of the `recheck` probes.
    pub rechecked: Vec<String>,
    /// The names of the probes that find the fault itself.
    pub decisive: Vec<String>,
    /// The names of the probes that measure the fault without reading log text.
    pub measuring: Vec<String>,
    /// The names of the probes that read anything but log text.
    pub examining: Vec<String>,
}

impl Header {
    /// Returns whether a node ranks it without a setting.
    pub fn is_ranked_by_default(&self) -> bool {
        self.is_ranked && !self.is_experimental && self.group.replacement().is_none()
    }

    /// Compresses headers. The format is private to one build.
    ///
    /// # Errors
    /// A header cannot be serialized.
    pub fn pack(headers: &[Self]) -> io::Result<Vec<u8>> {
        let (json, mut packed) = (serde_json::to_vec(headers)?, vec![]);
        DeflateEncoder::new(&json[..], Compression::best()).read_to_end(&mut packed)?;
        Ok(packed)
    }

    /// Reverses [`Self::pack`].
    ///
    /// # Errors
    /// The bytes are not a result of [`Self::pack`].
    pub fn unpack(packed: &[u8]) -> io::Result<Vec<Self>> {
        let mut json = vec![];
        DeflateDecoder::new(packed).read_to_end(&mut json)?;
        Ok(serde_json::from_slice(&json)?)
    }
}

impl From<&Playbook> for Header {
    fn from(p: &Playbook) -> Self {
        let probes = |is_wanted: fn(&Probe) -> bool| {
            let wanted = p.diagnose.iter().filter(|probe| is_wanted(probe));
            wanted.map(|probe| probe.step.name.clone()).collect()
        };
        let base_remedy = p.alias_of.as_deref().and_then(crate::library::remedy_of);
        Self {
            name: p.name.clone(),
            digest: p.digest,
            version: p.version.clone(),
            description: p.description.clone(),
            tags: p.tags.clone(),
            services: p.services.clone(),
            aliases: p.aliases.clone(),
            not_when: p.not_when.clone(),
            signature: p.signature.clone(),
            idempotent: p.idempotent,
            max_route: p.max_route,
            proof: p.proof,
            is_experimental: p.is_experimental,
            group: p.group.clone(),
            is_product_restart: !p.services.is_empty() && base_remedy == Some("generic_restart"),
            service_keys: p.service_keys(),
            impact: p.effective_impact(),
            remedy: p.remedy,
            treats: p.treats.clone(),
            is_ranked: p.is_ranked,
            begins_with_a_restart: p.target.is_empty()
                && p.steps.first().is_some_and(restarts_its_service),
            restarts: p.steps.iter().any(|step| {
                restarts_its_service(step)
                    || matches!(&step.action, crate::language::Action::Services(_))
            }),
            rechecked: probes(|probe| probe.ripens),
            decisive: probes(|probe| probe.weight == Weight::Decisive),
            measuring: probes(|probe| probe.measures),
            examining: probes(crate::safety::examines_the_system),
        }
    }
}

impl Playbook {
    /// Returns whether its remedy is a restart, and not a repair that ends with one.
    pub fn is_restart(&self) -> bool {
        self.remedy == Remedy::GenericRestart
            || self.tags.iter().any(|tag| tag == "restart")
            || self.target.is_empty() && self.steps.first().is_some_and(restarts_its_service)
    }
}

fn restarts_its_service(step: &Step) -> bool {
    if let Action::SystemdUnit(step) = &step.action {
        return step.operation == UnitOperation::Restart && step.unit.as_str() == "${service.unit}";
    }
    matches!(&step.action, Action::Service(step)
        if step.operation == ServiceOperation::Restart && step.unit.is_none())
}

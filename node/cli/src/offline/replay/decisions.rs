//! `hale decision replay`: ranks playbooks for recorded incidents and measures the latency.

use crate::offline::recorded::{RecordedError, io_error};
use hale_config::embeddings::{EmbeddingsConfig, EmbeddingsError};
use hale_config::{Config, ConfigError};
use hale_decision::actor::{BATCH, Endpoint};
use hale_decision::ranking::external::{Cosines, Unusable, Vectors};
use hale_decision::ranking::query::Query;
use hale_decision::ranking::{Ranker, Stage};
use hale_decision::replay::{self, IncidentLine, Replay};
use hale_pipeline::library::Library;
use indicatif::ProgressBar;
use std::fmt::Write as _;
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Instant;

/// `hale decision replay`.
#[derive(Debug, clap::Args)]
pub(crate) struct DecisionReplayArgs {
    /// Read incidents from this file, one JSON object per line
    #[arg(long, value_name = "FILE")]
    pub(crate) incidents: PathBuf,
    /// Read playbooks from this file, one JSON object per line [default: the built-in playbooks]
    #[arg(long, value_name = "FILE")]
    pub(crate) playbooks: Option<PathBuf>,
    /// Use the playbooks and the embeddings endpoint of this node configuration
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Write the rankings to this file
    #[arg(value_name = "OUT")]
    pub(crate) output: PathBuf,
}

/// Number of incidents that pass the first stage before any of them enters the second.
const BATCH_INCIDENTS: usize = 256;

#[derive(Debug, thiserror::Error)]
pub(crate) enum DecisionsError {
    #[error(transparent)]
    File(#[from] RecordedError),
    #[error("cannot replay the incidents")]
    Content(#[from] replay::ReplayError),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Embeddings(#[from] EmbeddingsError),
    /// A node would fall back to the built-in model, but a replay must not mix results of 2 models.
    #[error("the request to the embeddings endpoint failed: {0}")]
    Endpoint(String),
    #[error("the embeddings endpoint returned invalid vectors")]
    Vectors(#[from] Unusable),
}

/// The latencies of the replayed incidents.
#[derive(Debug, Default)]
struct Timings {
    /// In microseconds: the first stage of every incident, and both stages where the second ran.
    first_stage: Vec<u64>,
    both: Vec<u64>,
}

/// An embeddings endpoint with the playbooks' vectors.
struct ExternalModel {
    endpoint: Endpoint,
    vectors: Vectors,
}

/// Runs `hale decision replay --incidents IN [--playbooks CATALOGUE] [--config FILE] OUT`.
pub(crate) async fn command(
    args: &DecisionReplayArgs,
    json: bool,
) -> Result<ExitCode, DecisionsError> {
    let read = |path: &Path| fs::read_to_string(path).map_err(io_error(path));
    let config = args.config.as_deref().map(Config::read).transpose()?;
    let config = config.unwrap_or_default();
    let entries = match &args.playbooks {
        Some(path) => replay::catalogue(&read(path)?)?,
        None => Library::load(&config.playbooks).0.entries(),
    };
    let incidents = replay::incidents(&read(&args.incidents)?)?;
    let (replay, bar) = (Replay::new(entries)?, super::bar(json));
    let external = match &config.decision.embeddings {
        Some(embeddings) => Some(ExternalModel::connect(embeddings, replay.ranker(), &bar).await?),
        None => None,
    };
    let (lines, timings) = decide(&replay, external.as_ref(), &incidents, &bar).await?;
    bar.finish_and_clear();
    fs::write(&args.output, lines).map_err(io_error(&args.output))?;
    print_summary(timings, &args.output, json);
    Ok(ExitCode::SUCCESS)
}

impl ExternalModel {
    async fn connect(
        config: &EmbeddingsConfig,
        ranker: &Ranker,
        bar: &ProgressBar,
    ) -> Result<Self, DecisionsError> {
        let (endpoint, mut vectors) = (config.endpoint()?, Vectors::default());
        let missing = vectors.missing(ranker);
        bar.inc_length(missing.len() as u64);
        for texts in missing.chunks(BATCH) {
            let response = (endpoint.embed)(texts.to_vec()).await;
            vectors.insert(texts.to_vec(), response.map_err(DecisionsError::Endpoint)?)?;
            bar.inc(texts.len() as u64);
        }
        Ok(Self { endpoint, vectors })
    }

    async fn cosines(&self, ranker: &Ranker, query: &Query) -> Result<Cosines, DecisionsError> {
        let response = (self.endpoint.embed)(vec![ranker.text_to_embed(query)]).await;
        let response = response.map_err(DecisionsError::Endpoint)?;
        Ok(self.vectors.cosines(ranker, response)?)
    }
}

/// Ranks each incident and returns one output line per incident.
async fn decide(
    replay: &Replay,
    external: Option<&ExternalModel>,
    incidents: &[IncidentLine],
    bar: &ProgressBar,
) -> Result<(String, Timings), DecisionsError> {
    bar.inc_length(incidents.len() as u64);
    let mut out = String::new();
    let mut timings = Timings::default();
    for batch in incidents.chunks(BATCH_INCIDENTS) {
        // Run the first stage for the whole batch first: the embedding model evicts the CPU caches
        // and would slow it down.
        let timed = |incident| {
            let started = Instant::now();
            (replay.glance(incident), micros(started))
        };
        let first_stage: Vec<_> = batch.iter().map(timed).collect();
        for (incident, (glance, first)) in batch.iter().zip(first_stage) {
            let started = Instant::now();
            let ranked = match external.filter(|_| glance.is_none()) {
                Some(external) => {
                    let cosines = external.cosines(replay.ranker(), &incident.into()).await?;
                    replay.decide_by(incident, &cosines)
                }
                None => replay.decide_after(incident, glance),
            };
            let both = first + micros(started);
            timings.first_stage.push(first);
            if ranked.stage == Stage::Embedding {
                timings.both.push(both);
            }
            let mut line = serde_json::to_value(&ranked).unwrap_or_default();
            line["glance_us"] = first.into();
            line["latency_us"] = both.into();
            let _ = writeln!(out, "{line}");
            bar.inc(1);
        }
    }
    Ok((out, timings))
}

fn micros(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_micros()).unwrap_or(u64::MAX)
}

fn median(mut times: Vec<u64>) -> Option<u64> {
    times.sort_unstable();
    times.get(times.len() / 2).copied()
}

fn print_summary(timings: Timings, output: &Path, json: bool) {
    let incidents = timings.first_stage.len();
    let first_stage_only = incidents - timings.both.len();
    let [glance, both] = [timings.first_stage, timings.both].map(median);
    let line = if json {
        serde_json::json!({
            "incidents": incidents, "output": output, "at_a_glance": first_stage_only,
            "median_glance_us": glance, "median_both_us": both,
        })
        .to_string()
    } else {
        let took = |median: Option<u64>| match median {
            Some(us) if us >= 1000 => format!("{:.1} ms", us as f64 / 1000.0),
            Some(us) => format!("{us} µs"),
            None => "-".into(),
        };
        format!(
            "{} incidents replayed into {}\n{first_stage_only} were decided by the first stage; \
             median latency {} for the first stage, {} with the embedding model",
            incidents,
            output.display(),
            took(glance),
            took(both)
        )
    };
    writeln!(std::io::stdout(), "{line}").ok();
}

//! Incidents from detection to their end, on real nodes.

mod autonomy;
mod connection_pool;
mod consent;
mod deploys;
mod embeddings;
mod experimental;
mod failures;
mod full_disk;
mod killed_node;
mod killed_restore;
mod library;
mod lost_lease;
mod maintenance;
mod mysql;
mod requirements;
mod runbooks;
mod safety;
mod scripts;
mod standing;
mod transient_units;

//! Looks at a service's dependencies once more before an unattended run changes it.

use super::Context;
use hale_model::diagnosis::Diagnosis;
use hale_model::map::RootKind;
use hale_model::{Incident, SymptomKind};
use hale_support::now;
use std::sync::Arc;
use std::time::Duration;

/// A dependency's node may detect a fault this much later than the dependent's node.
const DETECTION_LAG: Duration = Duration::from_secs(5);

impl Context {
    /// Returns the title of the failure in the cluster that explains an incident, if there is one.
    pub(super) async fn failing_dependency(self: Arc<Self>, incident: Incident) -> Option<String> {
        let is_down = incident
            .symptoms
            .iter()
            .any(|s| s.kind == SymptomKind::Down);
        if !is_down && !self.map.dependencies(incident.service.as_ref()?).is_empty() {
            tokio::time::sleep(DETECTION_LAG.saturating_sub(now().since(incident.opened_at))).await;
        }
        let mut found = Diagnosis::default();
        self.add_root(&incident.id, &mut found).await;
        let root = found.root?;
        matches!(root.kind, RootKind::Incident | RootKind::HostDown).then_some(root.title)
    }
}

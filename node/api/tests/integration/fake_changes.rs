//! The changes that the fake backend lists.

use hale_api::ChangeList;
use hale_model::Timestamp;
use hale_model::change::{Change, Kind, Part, ServiceChanges, Skipped, State};

pub(crate) fn change(service: &str, second: i64) -> Change {
    Change {
        service: service.parse().unwrap(),
        at: Timestamp::from_secs(second),
        part: Part::Configuration,
        kind: Kind::Modified,
        state: State::Unverified,
        subject: "/etc/app.conf".into(),
        summary: "/etc/app.conf changed".into(),
        diff: Some("@@ -1 +1 @@\n-a\n+b\n".into()),
        evidence: Some("line 1 is invalid".into()),
        rejected_at: None,
    }
}

pub(crate) fn list(host: &str, service: &str, seconds: &[i64]) -> ChangeList {
    let recorded = ServiceChanges {
        service: service.parse().unwrap(),
        known_good_at: Some(Timestamp::from_secs(0)),
        changes: seconds.iter().map(|at| change(service, *at)).collect(),
        skipped: vec![Skipped {
            path: "/etc/app.db".into(),
            reason: "binary".into(),
        }],
    };
    ChangeList::of(&host.parse().unwrap(), vec![recorded])
}

fn deploy(host: hale_model::HostName) -> hale_api::Reply<hale_model::deploy::Deploy> {
    let at = "2026-02-12T11:00:00Z";
    let deploy = serde_json::json!({
        "schema": "hale.deploy.v1", "id": "dep_01", "host": host, "service": "shop", "by": "ana",
        "is_irreversible": false, "state": "running", "at": at, "started_at": at, "expires_at": at,
        "start_timeout_seconds": 1, "watch_seconds": 1, "changes": [], "requests": 0, "warnings": [],
    });
    Ok(serde_json::from_value(deploy).unwrap())
}

#[async_trait::async_trait]
impl hale_api::DeployBackend for crate::fake::Fake {
    async fn begin_deploy(
        &self,
        host: hale_model::HostName,
        _: hale_api::BeginDeployRequest,
    ) -> hale_api::Reply<hale_model::deploy::Deploy> {
        deploy(host)
    }

    async fn check_deploy(
        &self,
        host: hale_model::HostName,
        request: hale_api::BeginDeployRequest,
    ) -> hale_api::Reply<hale_model::deploy::DeployCheck> {
        Ok(hale_model::deploy::DeployCheck {
            host,
            services: request.services(),
            can_undo: true,
            obstacles: vec![],
            warnings: vec![],
        })
    }

    async fn follow_deploy(
        &self,
        host: hale_model::HostName,
        _: hale_api::FollowDeployRequest,
    ) -> hale_api::Reply<hale_model::deploy::Deploy> {
        deploy(host)
    }
}

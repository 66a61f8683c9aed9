//! Shows `hale deploy` with a script that fails halfway.

use super::faults::Fault;
use super::screen::Screen;
use super::world::World;
use super::{DemoError, cannot, service};
use hale_model::deploy::{Deploy, DeployState};

/// Writes the first half of a release to the file `$0`, and fails as a broken download would.
const SCRIPT: &str = r#"printf 'rate=$((' > "$0"; exit 18"#;

/// Returns whether the deploy was undone.
pub(super) async fn show(world: &mut World, screen: &mut Screen) -> Result<bool, DemoError> {
    screen
        .cluster("`hale deploy --service billing -- ./deploy.sh` runs a script that fails halfway");
    let io = cannot("run `hale deploy`");
    let mut command = world.command("deploy").map_err(io)?;
    command
        .args(["--by", "demo", "--service", "billing"])
        .args(["--", "/bin/sh", "-c", SCRIPT])
        .arg(service::script(&world.dir.join("billing")));
    let ended = command.output().await.map_err(io)?;
    let deploy: Deploy = serde_json::from_slice(&ended.stdout).map_err(|_| {
        let output = [ended.stdout.as_slice(), &ended.stderr].concat();
        DemoError::Failed(format!(
            "`hale deploy` failed: {}",
            String::from_utf8_lossy(&output)
        ))
    })?;

    let is_undone = deploy.state == DeployState::Undone && Fault::BadDeploy.check(world).await.0;
    let ending = deploy.obstacle.unwrap_or_else(|| {
        format!(
            "the pipeline gets exit code {}",
            ended.status.code().unwrap_or_default()
        )
    });
    screen.proof(
        is_undone,
        &format!("the deploy {}; {ending}", deploy.state.predicate()),
    );
    Ok(is_undone)
}

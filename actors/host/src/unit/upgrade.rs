//! Recognizes a unit that a package upgrade has stopped and not started again.
//!
//! The journal does not record who requested a stop. But dpkg creates a package's new control files
//! just before it runs the scripts that may stop a unit, and renames them just afterwards. Their birth
//! and change times thus exclude even a stop that an operator made a moment before the upgrade.

use crate::time::timestamp;
use crate::tool::Tool;
use hale_model::Timestamp;
use std::os::unix::fs::MetadataExt;

const CONTROL_DIRECTORY: &str = "/var/lib/dpkg/info";

/// Returns the package whose finished upgrade has stopped an enabled unit at this time. If that cannot
/// be read, the stop counts as an operator's.
pub async fn that_stopped(unit: &str, at: Timestamp) -> Option<String> {
    let shown = crate::tool::show(&[unit], "FragmentPath,UnitFileState")
        .await
        .ok()?
        .pop()?;
    let file =
        Some(shown.get("FragmentPath")).filter(|_| shown.get("UnitFileState") == "enabled")?;
    // dpkg knows the file with or without `/usr`.
    let pattern = format!("*{}", file.trim_start_matches("/usr"));
    if !pattern.starts_with("*/lib/") {
        return None;
    }
    let owner = query(Tool::DpkgSearch, &["--", &pattern]).await?;
    let (package, _) = owner.lines().last()?.split_once(": ")?;
    let is_during = |script: &str| {
        let file = std::fs::metadata(format!("{CONTROL_DIRECTORY}/{package}.{script}")).ok()?;
        let millis = file
            .ctime()
            .saturating_mul(1000)
            .saturating_add(file.ctime_nsec() / 1_000_000);
        (timestamp(file.created().ok()?) < at && at <= Timestamp::from_millis(millis)).then_some(())
    };
    ["preinst", "prerm", "postinst"]
        .into_iter()
        .find_map(is_during)?;
    let status = query(
        Tool::DpkgShow,
        &["--showformat=${db:Status-Status}", "--", package],
    )
    .await?;
    (status.trim() == "installed").then(|| package.to_owned())
}

async fn query(tool: Tool, arguments: &[&str]) -> Option<String> {
    Some(
        Box::pin(tool.run(arguments))
            .await
            .ok()?
            .checked()
            .ok()?
            .stdout,
    )
}

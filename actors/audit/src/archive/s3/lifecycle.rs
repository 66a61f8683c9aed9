//! The bucket's lifecycle rule that moves segments to Deep Archive. S3 replaces all rules at once, so
//! the other rules are copied as text, including elements that Hale does not know.

use super::Bucket;
use crate::archive::ArchiveError;
use crate::archive::segment::SEGMENTS;
use http::Method;

pub(super) const NAMESPACE: &str = "http://s3.amazonaws.com/doc/2006-03-01/";
/// A bucket-wide setting that a write without this header would reset.
const MINIMUM_SIZE: &str = "x-amz-transition-default-minimum-object-size";

/// Returns the `Rule` elements of a lifecycle configuration.
fn rules(xml: &str) -> impl Iterator<Item = &str> {
    xml.split_inclusive("</Rule>")
        .filter(|part| part.ends_with("</Rule>"))
        .filter_map(|part| Some(&part[part.find("<Rule>").or_else(|| part.find("<Rule "))?..]))
}

/// Returns the configuration with Hale's rule for `prefix` set to `days` or removed, or `None` if it
/// already is.
fn updated(xml: &str, prefix: &str, days: Option<u64>) -> Option<String> {
    let id = format!("<ID>hale-deep-archive-{prefix}</ID>");
    let (own, others): (Vec<&str>, Vec<&str>) = rules(xml).partition(|rule| rule.contains(&id));
    let wanted = days.map(|days| format!("<Days>{days}</Days>"));
    let is_current = match &wanted {
        Some(days) => own.iter().any(|rule| rule.contains(days)),
        None => own.is_empty(),
    };
    let rule = wanted.map(|days| {
        format!(
            "<Rule>{id}<Filter><Prefix>{prefix}/{SEGMENTS}/</Prefix></Filter><Status>Enabled</Status>\
             <Transition>{days}<StorageClass>DEEP_ARCHIVE</StorageClass></Transition></Rule>"
        )
    });
    let rules = others.concat() + &rule.unwrap_or_default();
    (!is_current).then(|| {
        format!("<LifecycleConfiguration xmlns=\"{NAMESPACE}\">{rules}</LifecycleConfiguration>")
    })
}

impl Bucket {
    /// Returns the configuration that Hale wants, if it differs, and the bucket's minimum size.
    fn lifecycle_change(&self) -> Result<Option<(String, Option<String>)>, ArchiveError> {
        let (xml, minimum) = match self.client.send(self.on_bucket(
            Method::GET,
            "read the lifecycle rules",
            "lifecycle",
        )) {
            Ok(response) => (
                String::from_utf8_lossy(&response.body).into_owned(),
                response.header(MINIMUM_SIZE).map(str::to_owned),
            ),
            Err(ArchiveError::Refused { code, .. }) if code == "NoSuchLifecycleConfiguration" => {
                Default::default()
            }
            Err(error) => return Err(error),
        };
        let updated = updated(
            &xml,
            &self.settings.prefix,
            self.settings.deep_archive_days(),
        );
        Ok(updated.map(|xml| (xml, minimum)))
    }

    pub(in crate::archive) fn has_lifecycle_rule(&self) -> Result<bool, ArchiveError> {
        Ok(self.lifecycle_change()?.is_none())
    }

    pub(in crate::archive) fn install_lifecycle_rule(&self) -> Result<(), ArchiveError> {
        let Some((xml, minimum)) = self.lifecycle_change()? else {
            return Ok(());
        };
        let request = |method| self.on_bucket(method, "set the lifecycle rules", "lifecycle");
        let has_rules = rules(&xml).next().is_some();
        let request = match (has_rules, minimum) {
            // S3 refuses a configuration without rules.
            (false, _) => request(Method::DELETE),
            (true, None) => request(Method::PUT).body(xml.into_bytes()),
            (true, Some(size)) => request(Method::PUT)
                .header(MINIMUM_SIZE, &size)
                .body(xml.into_bytes()),
        };
        self.client.send(request).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_rules_survive_when_the_rule_is_added_changed_and_removed() {
        let other = "<Rule><ID>tmp</ID><Unknown>1</Unknown></Rule>";
        let start = format!(
            "<?xml version=\"1.0\"?>\n<LifecycleConfiguration>\n{other}\n</LifecycleConfiguration>"
        );
        let added = updated(&start, "audit", Some(731)).unwrap();
        assert!(added.contains("<Prefix>audit/segments/</Prefix>"));
        assert_eq!(updated(&added, "audit", Some(731)), None);
        let changed = updated(&added, "audit", Some(400)).unwrap();
        assert_eq!(rules(&changed).count(), 2);
        assert!(changed.contains(other) && changed.contains(">400<") && !changed.contains(">731<"));
        let removed = updated(&changed, "audit", None).unwrap();
        assert_eq!(rules(&removed).collect::<Vec<_>>(), [other]);
    }
}

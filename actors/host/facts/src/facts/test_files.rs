//! Files for the tests of facts.

use std::fs::{self, File};
use std::path::Path;
use std::time::{Duration, SystemTime};

/// Creates a file and its directories, last written `age_days` ago.
pub(crate) fn create(root: &Path, name: &str, content: &[u8], age_days: u64) -> String {
    let path = root.join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&path, content).unwrap();
    let time = SystemTime::now() - Duration::from_secs(age_days * 86_400);
    let times = fs::FileTimes::new().set_modified(time).set_accessed(time);
    File::open(&path).unwrap().set_times(times).unwrap();
    path.to_str().unwrap().to_owned()
}

//! `mount`: inspects or changes a mount.

use super::prelude::*;

pub(super) const DEFINITION: Definition = Definition::of::<MountStep>(Probing::NeedsExpect);

fields! {
    /// Inspects or changes a mount, and rolls itself back. Result: `{mounted, read_only, changed}`.
    pub struct MountStep {
        /// The mount point.
        path: Template = must(Want::Template),
        /// The operation. Default `check`. `mount` needs an entry in `/etc/fstab`.
        operation: MountOperation = may(MountOperation::WANT) or MountOperation::Check,
    }
}

keywords! {
    /// The operation of a `mount` step.
    pub enum MountOperation {
        /// Reads the state.
        Check = "check",
        /// Mounts the file system as `/etc/fstab` specifies.
        Mount = "mount",
        /// Makes a read-only mount writable.
        RemountRw = "remount_rw",
    }
}

impl StepType for MountStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::Measured).input(Use::Target, [&self.path])
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Host.only_if(self.operation != MountOperation::Check)
    }

    fn effects(&self, env: &Env) -> Vec<Effect> {
        let path = words(&self.path, env).concat();
        commands::as_change(match self.operation {
            MountOperation::Check => return vec![],
            MountOperation::Mount => commands::like(&["mount", &path]),
            MountOperation::RemountRw => commands::like(&["mount", "-o", "remount,rw", &path]),
        })
    }

    fn restores(&self) -> Option<String> {
        let is_change = self.operation != MountOperation::Check;
        is_change.then(|| format!("the previous state of {}", self.path.as_str()))
    }

    fn preview(&self) -> Preview<'_> {
        Preview::Description
    }
}

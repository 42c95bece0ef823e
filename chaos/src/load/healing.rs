//! The result of the checks that follow the faults: all nodes catch up, and as many voters may fail as STATUS says.

#[derive(Clone, Debug, Default)]
pub(crate) struct HealingFindings {
    /// What each check did and saw.
    pub(crate) lines: Vec<String>,
    /// The broken guarantees. The first one is the verdict.
    pub(crate) violations: Vec<HealingViolation>,
    /// Why a check could not be made.
    pub(crate) unproved: Option<&'static str>,
    /// The checks that were left out, with the reasons. They do not affect the verdict.
    pub(crate) skipped: Vec<String>,
}

#[derive(Clone, Debug)]
pub(crate) struct HealingViolation {
    pub(crate) what: &'static str,
    /// The nodes or keys involved, and what the nodes report.
    pub(crate) details: Vec<String>,
}

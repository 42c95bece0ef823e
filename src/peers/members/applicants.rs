//! The pending join requests that this node has received. `peers/admission.rs` fills the list.

use crate::replica::steward::Applicant;
use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// Maximum number of requests kept. Anybody can fill the list, so requests with a verified address are never evicted.
const APPLICANTS_MAX: usize = 16;
/// A request expires after this long. A joining node repeats it every second.
const GONE_AFTER: Duration = Duration::from_secs(5);

/// A bounded list of recent join requests.
#[derive(Debug, Default)]
pub(crate) struct Applicants(Mutex<Vec<Known>>);

#[derive(Debug)]
struct Known {
    applicant: Applicant,
    heard: Instant,
    present: bool,
}

impl Applicants {
    /// Records or refreshes a request. Returns whether it was added as a new one.
    pub(crate) fn note(&self, applicant: Applicant) -> bool {
        let (mut list, heard) = (self.0.lock(), Instant::now());
        list.retain(|known| known.heard.elapsed() < GONE_AFTER);
        if let Some(known) = list.iter_mut().find(|known| known.applicant.uuid == applicant.uuid) {
            (known.applicant, known.heard) = (applicant, heard);
            return false;
        }
        if list.len() == APPLICANTS_MAX {
            // The list is in order of arrival.
            let Some(oldest) = list.iter().position(|known| !known.present) else { return false };
            list.remove(oldest);
        }
        list.push(Known { applicant, heard, present: false });
        true
    }

    pub(crate) fn all(&self) -> Vec<Applicant> {
        let list = self.0.lock();
        list.iter().filter(|known| known.heard.elapsed() < GONE_AFTER).map(|known| known.applicant.clone()).collect()
    }

    /// Marks the nodes that respond at their addresses as verified, and all others as not.
    pub(crate) fn prove(&self, present: &[Applicant]) {
        self.0.lock().iter_mut().for_each(|known| known.present = present.contains(&known.applicant));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::replica::steward::Wish;

    #[test]
    fn a_flood_of_applicants_displaces_none_that_has_proved_its_address() {
        let applicant = |uuid| Applicant { uuid, id: format!("n{uuid}:1"), address: format!("n{uuid}:1"), wish: Wish::Wait };
        let applicants = Applicants::default();
        assert!(applicants.note(applicant(1)) && applicants.note(applicant(2)));
        assert!(!applicants.note(applicant(1)), "it asks again");
        applicants.prove(&[applicant(1)]);
        (100..200).for_each(|uuid| assert!(applicants.note(applicant(uuid))));
        let all = applicants.all();
        assert!(all.len() == APPLICANTS_MAX && all.contains(&applicant(1)) && !all.contains(&applicant(2)), "{all:?}");
        applicants.prove(&all);
        assert!(!applicants.note(applicant(3)) && applicants.all() == all);
    }
}

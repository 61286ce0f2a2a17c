//! When a job runs, by its `schedule` and its `triggers`.

use crate::service::ServiceSpec;
use crate::triggers::{JobSchedule, NotManual};

impl ServiceSpec {
    /// Whether it only runs when a schedule or a person starts it, and not when it is deployed.
    pub fn is_triggered(&self) -> bool {
        self.triggers.is_some() || !self.schedule.is_empty()
    }

    /// Returns its `schedule`, and those of its `triggers`.
    pub fn schedules(&self) -> Vec<JobSchedule> {
        let plain = (!self.schedule.is_empty()).then(|| JobSchedule {
            cron: self.schedule.clone(),
            ..JobSchedule::default()
        });
        let of_triggers = self.triggers.iter().flat_map(|own| &own.schedules);
        plain.into_iter().chain(of_triggers.cloned()).collect()
    }

    /// Fails if `compose run` must not start it.
    pub fn check_manual_run(&self) -> Result<(), NotManual> {
        match &self.triggers {
            Some(triggers) if !triggers.manual => Err(NotManual(self.name.clone())),
            _ => Ok(()),
        }
    }
}

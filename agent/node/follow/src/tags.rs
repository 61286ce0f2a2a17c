//! Checks whether the tags of images have moved, and updates the services that have asked for that.

use std::collections::BTreeMap;

use engine::{PullOptions, Reference};
use model::following::{DeployAttempt, Following, TagCheck};
use orchestrator::following::{Step, TaggedService, next_step, note_check};

use crate::error::Error;
use crate::now;
use crate::output::one_line;
use crate::store::Store;

/// How many registries are asked at once.
const AT_ONCE: usize = 8;

/// A service, and the options with which its registry is asked.
pub type Question<'a> = (&'a TaggedService, PullOptions);

/// What a registry has said about the tag of a service.
#[derive(Clone, Debug)]
pub struct Tag {
    /// The digest that it refers to.
    pub digest: String,
    /// Whether that is another image than the service runs.
    pub has_moved: bool,
}

/// A service, and its tag or why that is not known.
pub type Finding<'a> = (&'a TaggedService, Result<Tag, String>);

/// Why an automatic update has not worked.
#[derive(Debug)]
pub enum NotUpdated {
    /// Nothing was deployed, for this reason. It is tried again soon.
    Postponed(String),
    /// The deployment has failed, for this reason.
    Failed(String),
}

/// Deploys services of one application with the images that have these digests.
pub type Update<'a> = &'a dyn Fn(&[(&TaggedService, &str)]) -> Result<(), NotUpdated>;

/// Asks the registries. Only a digest that is not `known` yet costs a request that counts as a
/// pull.
pub fn ask<'a>(questions: &[Question<'a>], known: &Following) -> Vec<Finding<'a>> {
    sys::parallel::at_most(AT_ONCE, questions, |(service, options)| {
        let tag = ask_one(service, known.tags.get(&service.name), options);
        (
            *service,
            tag.map_err(|error| one_line(&sys::error::chain(&*error))),
        )
    })
}

fn ask_one(
    service: &TaggedService,
    known: Option<&TagCheck>,
    options: &PullOptions,
) -> Result<Tag, Box<dyn std::error::Error>> {
    let digest = engine::current_digest(&service.image.parse()?, options)?.to_string();
    let known = known.filter(|known| known.running == service.running && known.latest == digest);

    let has_moved = match known {
        _ if digest == service.digest => false,
        Some(known) => known.has_moved,
        // An index also changes with its attestations, and with the images of other platforms.
        None => {
            let offered = manifests(service, &digest, options)?;
            let running = match &service.manifest {
                Some(manifest) => Ok(vec![manifest.clone()]),
                None => manifests(service, &service.digest, options),
            };
            // A registry may have deleted the old version.
            !running.is_ok_and(|running| running.iter().all(|own| offered.contains(own)))
        }
    };
    Ok(Tag { digest, has_moved })
}

fn manifests(
    service: &TaggedService,
    digest: &str,
    options: &PullOptions,
) -> Result<Vec<String>, Box<dyn std::error::Error>> {
    let reference: Reference = format!("{}@{digest}", service.image).parse()?;
    let found = engine::look_up(&reference, options)?;
    Ok(found.manifests.iter().map(ToString::to_string).collect())
}

/// Records what was found, for the list of problems, and forgets the services that are not among
/// `all` any more. The next periodic check stays when it was due.
pub fn record(store: &Store, all: &[TaggedService], findings: &[Finding<'_>]) -> Result<(), Error> {
    store.update(|following| {
        following.tags.retain(|name, check| {
            let service = all.iter().find(|service| service.name == *name);
            if service.is_some_and(|service| service.update_interval.is_none()) {
                check.forget_failures();
            }
            service.is_some()
        });

        for (service, tag) in findings {
            if let Ok(tag) = tag {
                let check = following.tags.entry(service.name.clone()).or_default();
                check.image.clone_from(&service.image);
                check.running.clone_from(&service.running);
                check.latest.clone_from(&tag.digest);
                check.has_moved = tag.has_moved;
            }
        }
        Ok(())
    })
}

/// Makes the periodic check of the services that are `due`, and updates each application in turn.
pub fn check(
    store: &Store,
    all: &[TaggedService],
    due: &[Question<'_>],
    update: Update<'_>,
) -> Result<(), Error> {
    let findings = ask(due, &store.load()?);
    record(store, all, &findings)?;

    let mut applications: BTreeMap<&str, Vec<&Finding<'_>>> = BTreeMap::new();
    for finding in &findings {
        let name = &finding.0.application;
        applications.entry(name).or_default().push(finding);
    }
    for findings in applications.values() {
        let started = begin_updates(store, findings)?;
        let result = match &started[..] {
            [] => Ok(()),
            services => update(services),
        };
        finish(store, findings, &started, &result)?;
    }
    Ok(())
}

/// Records the attempts that are due. Returns their services, each with the new digest.
fn begin_updates<'a>(
    store: &Store,
    findings: &[&'a Finding<'_>],
) -> Result<Vec<(&'a TaggedService, &'a str)>, Error> {
    store.update(|following| {
        let mut started = Vec::new();
        for (service, tag) in findings {
            let Some(tag) = tag.as_ref().ok().filter(|tag| tag.has_moved) else {
                continue;
            };
            if service.update_interval.is_none() {
                continue;
            }

            let check = following.tags.entry(service.name.clone()).or_default();
            match next_step(check.update.as_ref(), &tag.digest, now()) {
                Step::Skip => {}
                Step::GiveUp(attempt) => check.update = Some(attempt),
                Step::Start(attempt) => {
                    check.update = Some(attempt);
                    started.push((*service, tag.digest.as_str()));
                }
            }
        }
        Ok(started)
    })
}

/// Records the end of the check of one application, and the `result` of its update.
fn finish(
    store: &Store,
    findings: &[&Finding<'_>],
    started: &[(&TaggedService, &str)],
    result: &Result<(), NotUpdated>,
) -> Result<(), Error> {
    store.update(|following| {
        for (service, tag) in findings {
            let check = following.tags.entry(service.name.clone()).or_default();
            let mut obstacle = tag.as_ref().err().cloned();

            if started.iter().any(|(other, _)| other.name == service.name) {
                let attempt = check.update.take().map(|attempt| DeployAttempt {
                    ended_at: Some(now()),
                    ..attempt
                });
                match result {
                    Ok(()) => check.update = attempt,
                    Err(NotUpdated::Postponed(why)) => obstacle = Some(one_line(why)),
                    Err(NotUpdated::Failed(why)) => {
                        check.update = attempt.map(|attempt| DeployAttempt {
                            error: Some(one_line(why)),
                            ..attempt
                        });
                    }
                }
            }

            let obstacle = obstacle.filter(|_| service.update_interval.is_some());
            note_check(&mut check.outage, obstacle.as_deref(), now());
            check.image.clone_from(&service.image);
            check.checked_at = Some(now());
            if check.running != service.running {
                check.running.clone_from(&service.running);
                check.latest.clear();
                check.has_moved = false;
            }
        }
        Ok(())
    })
}

//! Stores the settings and the state of `minictl alert`.

use api::v1::UpdateAlertingReply;
use model::Alerting;
use store::{Change, View};
use tonic::Status;

use super::request::check_size;
use crate::manager::Manager;

pub(super) async fn get(manager: &Manager) -> Result<Alerting, Status> {
    let view = manager.read().await?;
    Ok(view
        .alerting()
        .map(|alerting| Alerting::clone(alerting))
        .unwrap_or_default())
}

pub(super) async fn update(
    manager: &Manager,
    request_id: &str,
    mut new: Alerting,
) -> Result<UpdateAlertingReply, Status> {
    new.id = manager.cluster_id().to_owned();
    let build = |view: &View| {
        let changes = vec![match view.alerting() {
            None => Change::create(new.clone()),
            Some(old) if old.meta.version == new.meta.version => Change::update(new.clone()),
            Some(_) => {
                return Err(Status::aborted(
                    "the alerts were changed in the meantime; try again",
                ));
            }
        }];
        check_size("the state of alerts", &changes).map(|()| changes)
    };
    manager.change(request_id, build).await?;
    Ok(UpdateAlertingReply {})
}

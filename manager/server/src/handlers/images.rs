//! Images that were pushed to the cluster: list and remove.

use api::v1::{ImageView, ListImagesReply, RemoveImageReply};
use model::ClusterImage;
use orchestrator::images;
use store::View;
use tonic::Status;

use crate::manager::Manager;

/// Lists all images, or the one that `name` refers to.
pub(super) async fn list(manager: &Manager, name: &str) -> Result<ListImagesReply, Status> {
    let view = manager.read().await?;
    let all = view.images().iter();
    let matching = all.filter(|image| name.is_empty() || image.is_meant_by(name));
    Ok(ListImagesReply {
        images: matching.map(|image| show(manager, &view, image)).collect(),
    })
}

pub(super) async fn remove(
    manager: &Manager,
    request_id: &str,
    name: &str,
) -> Result<RemoveImageReply, Status> {
    let before = manager.read().await?;
    let remove = |view: &View| match images::remove(view, name) {
        Ok(changes) if changes.is_empty() => Err(Status::not_found(format!(
            "the cluster has no image {name}; `minictl images --cluster` lists its images"
        ))),
        changes => changes.map_err(|why| Status::failed_precondition(why.to_string())),
    };
    manager.change(request_id, remove).await?;
    let after = manager.replica().view();
    let ids = images::versions(&before, name).map(|image| image.id.clone());
    let (kept, removed) = ids.partition(|id| after.images().get(id).is_some());
    Ok(RemoveImageReply { removed, kept })
}

fn show(manager: &Manager, view: &View, image: &ClusterImage) -> ImageView {
    let services = images::services_of(view, image);
    let mut shown = ImageView {
        image: Some(image.clone()),
        services: services.map(|service| service.spec.name.clone()).collect(),
        ..ImageView::default()
    };
    for node in images::managers(view) {
        let name = &node.description.hostname;
        if image.is_on(&node.id) {
            shown.managers.push(name.clone());
        } else if let Some(failure) = image.failures.get(&node.id) {
            shown.problems.push(format!("{name}: {failure}"));
        } else if images::takes_part(node) && manager.images().inventories().contains_key(&node.id)
        {
            shown.is_spreading = true;
        } else {
            shown.problems.push(format!("{name}: it is not connected"));
        }
    }
    // A witness keeps no images. Its place in a majority must not keep a push from succeeding while
    // one of two servers is down.
    let keepers = images::managers(view).count();
    let witnesses = view
        .nodes()
        .iter()
        .filter(|node| node.spec.is_witness())
        .count();
    let holders = shown.managers.len();
    shown.has_majority = holders > 0 && (holders + witnesses) * 2 > keepers + witnesses;
    if keepers == 0 {
        let advice =
            "all managers are witnesses; change one with `minictl node update --role manager`";
        shown.problems.push(advice.to_owned());
    }
    shown.managers.sort();
    shown.services.sort();
    shown
}

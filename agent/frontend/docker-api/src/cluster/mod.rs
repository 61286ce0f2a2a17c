//! The cluster as Docker Swarm shows it. Requests go to the `minid` of this host, as those of
//! `minictl` do.

mod distribution;
pub(crate) mod events;
mod files;
mod logs;
mod managers;
pub(crate) mod networks;
mod nodes;
mod services;
pub(crate) mod swarm;
mod tasks;
pub(crate) mod view;

use crate::http::Route;

pub(crate) fn routes() -> Vec<Route> {
    let areas = [
        swarm::routes(),
        nodes::routes(),
        services::routes(),
        tasks::routes(),
        logs::routes(),
        files::routes(),
        distribution::routes(),
    ];
    areas.into_iter().flatten().collect()
}

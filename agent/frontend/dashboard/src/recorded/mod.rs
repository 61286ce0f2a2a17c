//! Shows the history: the rows of sites, the plots of a subject, and its requests.

mod fetch;
mod period;
mod plots;
mod requests;
mod scope;
mod sites;
mod trends;

pub(crate) use fetch::{find_site, plots_of, requests_of, trends, wait_for_next_frame};
pub use period::Period;
pub use plots::{Chart, Plot};
pub use requests::{RequestFilter, RequestTables};
pub(crate) use scope::service_named;
pub use sites::{Load, SiteRow, SiteStatus};
pub use trends::{ServiceUsage, Trends};

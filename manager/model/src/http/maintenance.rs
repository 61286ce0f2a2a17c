//! The maintenance page that a person has switched on. It is kept beside the specification of a
//! service, so no deployment and no rollback changes it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::labels::{label, rules, split_label};

/// The page that all sites of a service answer with.
#[derive(Clone, PartialEq, Eq, Hash, prost::Message, Serialize, Deserialize)]
#[prost(prost_path = "crate::wire")]
pub struct Maintenance {
    /// The page, in HTML.
    #[prost(string, tag = "1")]
    pub page: String,
}

/// The reason why a text can't be a maintenance page.
#[derive(Debug, thiserror::Error)]
#[error("the maintenance page must be some text or HTML, of at most {MAX_PAGE_BYTES} bytes")]
pub struct InvalidPage;

/// Every node gets the page with each change of its service.
const MAX_PAGE_BYTES: usize = 32 << 10;

impl Maintenance {
    /// The page that visitors get if no other is given.
    pub const DEFAULT_PAGE: &str = "This site is down for maintenance.";

    /// Checks a page.
    ///
    /// # Errors
    /// It is too large, or is a value with which the label `maintenance` means "off".
    pub fn new(page: String) -> Result<Maintenance, InvalidPage> {
        if matches!(page.trim(), "" | "false") || page.len() > MAX_PAGE_BYTES {
            return Err(InvalidPage);
        }
        Ok(Maintenance { page })
    }
}

/// Returns the labels by which the ingress serves a service.
pub fn with_maintenance(
    labels: &BTreeMap<String, String>,
    maintenance: Option<&Maintenance>,
) -> BTreeMap<String, String> {
    let mut served = labels.clone();
    if let Some(Maintenance { page }) = maintenance {
        let numbered = labels.keys().filter_map(|name| Some(split_label(name)?.0));
        let sites: BTreeSet<usize> = numbered.chain([0]).collect();
        for index in sites {
            served.insert(label(index, "maintenance"), page.clone());
        }
    }
    served
}

/// Returns whether these labels give a site a maintenance page.
pub fn has_maintenance_page(labels: &BTreeMap<String, String>) -> bool {
    let sites = rules(labels).unwrap_or_default();
    sites
        .iter()
        .any(|site| !site.options.maintenance.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_site_of_a_service_gets_the_page() {
        let labels = [("mini.http.host", "a.test"), ("mini.http.2.host", "b.test")];
        let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let labels = BTreeMap::from(labels);
        assert!(!has_maintenance_page(&with_maintenance(&labels, None)));

        let maintenance = Maintenance::new("Soon".to_owned()).unwrap();
        let sites = rules(&with_maintenance(&labels, Some(&maintenance))).unwrap();
        let pages: Vec<_> = sites.iter().map(|site| &site.options.maintenance).collect();
        assert_eq!(pages, ["Soon", "Soon"]);
    }

    #[test]
    fn a_page_that_would_leave_the_site_open_is_refused() {
        for page in ["", " \n", "false"] {
            assert!(Maintenance::new(page.to_owned()).is_err(), "{page:?}");
        }
    }
}

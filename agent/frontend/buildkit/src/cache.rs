//! `docker builder prune` and `docker buildx du`.

use std::time::{Duration, SystemTime};

use bollard_buildkit_proto::moby::buildkit::v1::{
    DiskUsageRequest, DiskUsageResponse, PruneRequest, UsageRecord,
};
use builder::{CacheItem, CacheKind, Error, PruneSpec, Result};
use engine::Engine;

use crate::progress::timestamp;

pub(crate) fn usage(engine: &Engine, request: &DiskUsageRequest) -> Result<DiskUsageResponse> {
    let until = until(&request.filter, request.age_limit)?;
    let items = builder::cache_usage(engine)?
        .into_iter()
        .filter(|record| until.is_none_or(|until| record.last_used <= until));
    Ok(DiskUsageResponse {
        record: items.map(record).collect(),
    })
}

pub(crate) fn prune(engine: &Engine, request: &PruneRequest) -> Result<Vec<UsageRecord>> {
    if request.min_free_space != 0 {
        return Err(Error::Invalid(
            "--min-free-space is not supported; use --reserved-space".to_owned(),
        ));
    }
    let spec = PruneSpec {
        all: request.all,
        until: until(&request.filter, request.keep_duration)?,
        keep_storage: request
            .reserved_space
            .max(request.max_used_space)
            .unsigned_abs(),
    };
    // Clients add up the sizes, and the layers of images have stayed.
    let freed = |item: CacheItem| CacheItem {
        size: if item.used_by.is_empty() {
            item.size
        } else {
            0
        },
        ..item
    };
    Ok(builder::prune(engine, &spec)?
        .removed
        .into_iter()
        .map(freed)
        .map(record)
        .collect())
}

/// `age` is in nanoseconds.
fn until(filters: &[String], age: i64) -> Result<Option<SystemTime>> {
    match filters.iter().find(|filter| !filter.is_empty()) {
        Some(filter) => Err(Error::Invalid(format!(
            "the filter {filter} is not supported; use until=DURATION"
        ))),
        None => {
            Ok((age != 0).then(|| SystemTime::now() - Duration::from_nanos(age.unsigned_abs())))
        }
    }
}

fn record(item: CacheItem) -> UsageRecord {
    let is_step = item.kind == CacheKind::Step;
    let is_used = !item.used_by.is_empty();
    UsageRecord {
        id: item.id,
        mutable: !is_step,
        in_use: !is_step && is_used,
        shared: is_step && is_used,
        size: item.size.cast_signed(),
        created_at: timestamp(item.last_used),
        last_used_at: timestamp(item.last_used),
        description: item.description,
        record_type: item.kind.record_type().to_owned(),
        ..UsageRecord::default()
    }
}

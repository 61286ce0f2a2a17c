//! A histogram of latencies, from 0.1 ms to 15 minutes.
//!
//! The bounds are the preferred numbers R20 of ISO 3, twenty for each power of ten. They are round
//! enough for Prometheus, and so close that a percentile is off by at most 7 %.

use std::time::Duration;

use serde::{Deserialize, Serialize};

const R20: [u64; 20] = [
    100, 112, 125, 140, 160, 180, 200, 224, 250, 280, 315, 355, 400, 450, 500, 560, 630, 710, 800,
    900,
];

/// The upper bound of each bucket, in microseconds. The last bucket also has all slower requests.
pub(crate) const BOUNDS_US: [u64; Histogram::BUCKETS] = {
    let mut bounds = [0; Histogram::BUCKETS];
    let mut bucket = 0;
    while bucket < bounds.len() {
        bounds[bucket] = R20[bucket % R20.len()] * 10_u64.pow((bucket / R20.len()) as u32);
        bucket += 1;
    }
    bounds
};

/// The number of requests in each bucket that has any.
///
/// It is a list sorted by bucket, because a plot decodes thousands of histograms, and building a
/// map for each would take most of its time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Histogram(Vec<BucketCount>);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct BucketCount {
    bucket: u8,
    count: u64,
}

impl Histogram {
    /// The number of buckets.
    pub const BUCKETS: usize = 7 * R20.len();

    /// Returns the bucket of a latency, which is below [`Histogram::BUCKETS`].
    pub fn bucket_of(latency: Duration) -> u8 {
        let micros = u64::try_from(latency.as_nanos().div_ceil(1000)).unwrap_or(u64::MAX);
        let bucket = BOUNDS_US.partition_point(|bound| *bound < micros);
        bucket.min(Histogram::BUCKETS - 1) as u8
    }

    /// Adds requests to a bucket.
    pub fn add(&mut self, bucket: u8, count: u64) {
        match self.position(bucket) {
            Ok(index) => self.0[index].count = self.0[index].count.saturating_add(count),
            Err(index) if count > 0 => self.0.insert(index, BucketCount { bucket, count }),
            Err(_) => {}
        }
    }

    /// Returns the number of requests.
    pub fn count(&self) -> u64 {
        self.0
            .iter()
            .map(|entry| entry.count)
            .fold(0, u64::saturating_add)
    }

    /// Returns the latency that a share of the requests, such as 0.99, doesn't exceed; `None` if
    /// there are no requests.
    pub fn quantile(&self, share: f64) -> Option<Duration> {
        let rank = (self.count() as f64 * share).ceil() as u64;
        let mut seen = 0_u64;
        for &BucketCount { bucket, count } in &self.0 {
            seen = seen.saturating_add(count);
            if seen >= rank {
                return Some(middle(bucket));
            }
        }
        None
    }

    /// Returns the number of requests in the buckets above that of a latency.
    pub(crate) fn count_above(&self, latency: Duration) -> u64 {
        let bucket = Histogram::bucket_of(latency);
        let above = self.0.iter().filter(|entry| entry.bucket > bucket);
        above.map(|entry| entry.count).fold(0, u64::saturating_add)
    }

    pub(crate) fn include(&mut self, other: &Histogram) {
        for &BucketCount { bucket, count } in &other.0 {
            self.add(bucket, count);
        }
    }

    /// Returns the requests that were added since an earlier state of the same histogram.
    pub(crate) fn since(&self, earlier: &Histogram) -> Histogram {
        let mut added = Histogram::default();
        for &BucketCount { bucket, count } in &self.0 {
            let before = earlier
                .position(bucket)
                .map_or(0, |index| earlier.0[index].count);
            added.add(bucket, count.saturating_sub(before));
        }
        added
    }

    /// Returns the index of a bucket, or else the index at which it belongs.
    fn position(&self, bucket: u8) -> Result<usize, usize> {
        self.0.binary_search_by_key(&bucket, |entry| entry.bucket)
    }
}

/// Returns the geometric mean of a bucket's bounds.
fn middle(bucket: u8) -> Duration {
    let bucket = usize::from(bucket).min(Histogram::BUCKETS - 1);
    let product = BOUNDS_US[bucket.saturating_sub(1)] * BOUNDS_US[bucket];
    Duration::from_micros(product.isqrt())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_percentile_is_off_by_at_most_seven_percent() {
        let mut exact = Duration::from_micros(100);
        while exact < Duration::from_secs(900) {
            let mut histogram = Histogram::default();
            histogram.add(0, 98);
            histogram.add(Histogram::bucket_of(exact), 1);
            histogram.add(Histogram::bucket_of(Duration::MAX), 1);
            let ratio = histogram.quantile(0.99).unwrap().div_duration_f64(exact);
            assert!((0.93..1.07).contains(&ratio), "{exact:?}: {ratio}");
            exact = exact.mul_f64(1.003);
        }
    }

    #[test]
    fn sums_and_differences_do_not_depend_on_the_order_of_buckets() {
        let of = |counts: &[(u8, u64)]| {
            let mut histogram = Histogram::default();
            for &(bucket, count) in counts {
                histogram.add(bucket, count);
            }
            histogram
        };
        let earlier = of(&[(40, 1), (20, 2)]);
        let added = of(&[(30, 4), (40, 8), (10, 0)]);
        let mut sum = earlier.clone();
        sum.include(&added);
        assert_eq!(sum, of(&[(20, 2), (30, 4), (40, 9)]));
        assert_eq!(sum.since(&earlier), added);
        assert_eq!(sum.count_above(Duration::from_millis(1)), 13);
    }

    #[test]
    fn no_requests_have_no_percentile() {
        assert_eq!(Histogram::default().quantile(0.5), None);
    }
}

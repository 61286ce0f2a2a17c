//! The frames of a host, in three resolutions.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::{fs, io};

use jiff::{SignedDuration, Timestamp};
use sys::error::at;
use sys::files::{self, Durable, if_there};
use telemetry::{Frame, Query, QueryResponse, Resolution};

use crate::segments::{Segments, records};

/// A time of at most this length is no gap: on a busy host, a sample may be late.
const TOLERANCE: SignedDuration = SignedDuration::from_secs(15);

/// The stored frames. Any number of processes may read them, while one appends.
#[derive(Debug)]
pub struct FrameStore {
    directory: PathBuf,
    /// The time up to which each resolution has been made from the finer one, once that is known.
    summed_until: BTreeMap<Resolution, Timestamp>,
}

impl FrameStore {
    /// Returns the store below a data root. Nothing is read or created yet.
    pub fn under(data_root: &Path) -> FrameStore {
        FrameStore {
            directory: data_root.join("history"),
            summed_until: BTreeMap::new(),
        }
    }

    /// Returns the directory of the whole history. It must exist before frames are appended.
    pub fn directory(&self) -> &Path {
        &self.directory
    }

    /// Stores a frame of the finest resolution, makes the coarser frames that it completes, and
    /// removes what has expired.
    ///
    /// # Errors
    /// A file can't be read or written. The next call catches up on the coarser frames.
    pub fn append(&mut self, frame: &Frame) -> io::Result<()> {
        if self.began()?.is_none() {
            let path = self.directory.join("began");
            files::replace(&path, frame.start.to_string().as_bytes(), Durable::Yes)
                .map_err(at(&path))?;
        }
        self.write(Resolution::Fine, frame)?;
        let end = frame.start + Resolution::Fine.step();
        self.sum_up(Resolution::Fine, Resolution::Medium, end)?;
        self.sum_up(Resolution::Medium, Resolution::Coarse, end)
    }

    /// Returns an answer with the frames and the gaps of a query's windows.
    pub(crate) fn read(&self, query: &Query, now: Timestamp) -> io::Result<QueryResponse> {
        let Some(began) = self.began()? else {
            return Ok(QueryResponse::default());
        };

        let mut steps = BTreeMap::new();
        let mut gaps = Gaps::default();
        for window in &query.windows {
            let Range { mut start, end } = window.time();
            // The newest part of a window is only in the finer resolutions.
            let resolutions = Resolution::ALL.into_iter().rev();
            for resolution in resolutions.filter(|candidate| *candidate <= window.resolution()) {
                self.for_each(resolution, start..end.min(now), |mut frame| {
                    let frame_end = frame.start + resolution.step();
                    gaps.note(start.max(began)..frame.start, 0);
                    gaps.note(frame.start.max(began)..frame_end, frame.host.measured_ms);
                    start = start.max(frame_end);
                    query.narrow(&mut frame);
                    add(&mut steps, window.floor(frame.start), &frame);
                })?;
            }
            gaps.note(start.max(began)..end.min(Resolution::Fine.floor(now)), 0);
        }

        let mut frames: Vec<Frame> = steps.into_values().collect();
        query.keep_under_pressure(&mut frames);
        Ok(QueryResponse {
            began: Some(began),
            frames,
            gaps: gaps.0,
            ..QueryResponse::default()
        })
    }

    fn began(&self) -> io::Result<Option<Timestamp>> {
        let path = self.directory.join("began");
        let text = if_there(fs::read(&path)).map_err(at(&path))?;
        // If the time is damaged, all that has no frames is shown as a gap.
        Ok(text.map(|text| {
            String::from_utf8_lossy(&text)
                .parse()
                .unwrap_or(Timestamp::UNIX_EPOCH)
        }))
    }

    /// Makes the frames of a resolution that have ended by `now`. They are made from stored frames,
    /// so a recorder that is restarted loses none.
    fn sum_up(&mut self, finer: Resolution, coarser: Resolution, now: Timestamp) -> io::Result<()> {
        let until = coarser.floor(now);
        let from = match self.summed_until.remove(&coarser) {
            Some(known) if known <= until => known,
            _ => self.end_of_newest(coarser, until)?,
        };

        if from < until {
            let mut sums = BTreeMap::new();
            self.for_each(finer, from..until, |frame| {
                add(&mut sums, coarser.floor(frame.start), &frame)
            })?;
            for sum in sums.values() {
                self.write(coarser, sum)?;
            }

            self.expire(finer, now)?;
            if coarser == Resolution::Coarse {
                self.expire(coarser, now)?;
            }
        }

        self.summed_until.insert(coarser, until);
        Ok(())
    }

    /// Returns the end of the newest frame before a time. Later ones are from a clock that was
    /// wrong.
    fn end_of_newest(&self, resolution: Resolution, before: Timestamp) -> io::Result<Timestamp> {
        let segments = self.segments(resolution);
        for segment in segments.list()?.into_iter().rev() {
            let bytes = segments.read(segment)?;
            let times = records(&bytes).into_iter().map(|record| record.time);
            if let Some(newest) = times.filter(|time| *time < before).max() {
                return Ok(newest + resolution.step());
            }
        }
        Ok(Timestamp::UNIX_EPOCH)
    }

    /// Keeps as many segments as the retention needs. They are counted and not judged by their age,
    /// so that a clock that jumps ahead deletes nothing at once.
    fn expire(&self, resolution: Resolution, now: Timestamp) -> io::Result<()> {
        let kept = resolution.retention().as_secs() / segment_length(resolution).as_secs() + 2;
        let segments = self.segments(resolution);
        let past = segments.list()?.into_iter().filter(|start| *start <= now);
        past.rev()
            .skip(kept as usize)
            .try_for_each(|old| segments.remove(old))
    }

    fn write(&self, resolution: Resolution, frame: &Frame) -> io::Result<()> {
        let offset = frame
            .start
            .as_second()
            .rem_euclid(segment_length(resolution).as_secs());
        let segment = frame.start - SignedDuration::from_secs(offset);
        self.segments(resolution)
            .append(segment, frame.start, frame)
    }

    /// Visits the frames that start within a time.
    fn for_each(
        &self,
        resolution: Resolution,
        time: Range<Timestamp>,
        mut visit: impl FnMut(Frame),
    ) -> io::Result<()> {
        let segments = self.segments(resolution);
        for segment in segments.list()? {
            if segment < time.end && time.start.duration_since(segment) < segment_length(resolution)
            {
                let bytes = segments.read(segment)?;
                let wanted = records(&bytes)
                    .into_iter()
                    .filter(|record| time.contains(&record.time));
                wanted
                    .filter_map(|record| record.value())
                    .for_each(&mut visit);
            }
        }
        Ok(())
    }

    fn segments(&self, resolution: Resolution) -> Segments {
        Segments(
            self.directory
                .join(format!("{}s", resolution.step().as_secs())),
        )
    }
}

fn segment_length(resolution: Resolution) -> SignedDuration {
    resolution.step() * 60
}

fn add(sums: &mut BTreeMap<Timestamp, Frame>, start: Timestamp, frame: &Frame) {
    sums.entry(start)
        .or_insert_with(|| Frame::starting_at(start))
        .append(frame);
}

/// The times that were not measured, the oldest first.
#[derive(Default)]
struct Gaps(Vec<Range<Timestamp>>);

impl Gaps {
    /// Adds a time if too little of it was measured.
    fn note(&mut self, time: Range<Timestamp>, measured_ms: u64) {
        let missing_ms = time.end.duration_since(time.start).as_millis() - i128::from(measured_ms);
        if missing_ms <= TOLERANCE.as_millis() {
            return;
        }
        match self.0.last_mut() {
            Some(last) if last.end >= time.start => last.end = last.end.max(time.end),
            _ => self.0.push(time),
        }
    }
}

#[cfg(test)]
mod tests {
    use telemetry::{Usage, UsageDetail, Window};

    use super::*;

    fn minute(number: i64) -> Timestamp {
        "2026-03-01T00:00:00Z".parse::<Timestamp>().unwrap() + SignedDuration::from_mins(number)
    }

    /// Records as a new process does. `web` uses half a processor, and has one peak, in minute 20.
    fn record(root: &Path, minutes: Range<i64>) {
        let mut store = FrameStore::under(root);
        fs::create_dir_all(store.directory()).unwrap();
        let mut start = minute(minutes.start);
        while start < minute(minutes.end) {
            let kib = if start == minute(20) { 9000 } else { 100 };
            let host = Usage {
                measured_ms: 10_000,
                cpu_ms: 5000,
                memory_kib: kib,
                peak_memory_kib: kib,
                ..Usage::default()
            };
            let services = [("web".to_owned(), host)].into();
            store
                .append(&Frame {
                    host,
                    services,
                    ..Frame::starting_at(start)
                })
                .unwrap();
            start += Resolution::Fine.step();
        }
    }

    fn summary(root: &Path, minutes: Range<i64>) -> QueryResponse {
        let now = minute(minutes.end);
        let query = Query {
            windows: vec![Window::whole(minute(minutes.start)..now, now)],
            usage: UsageDetail::All,
            ..Query::default()
        };
        FrameStore::under(root).read(&query, now).unwrap()
    }

    #[test]
    fn every_resolution_has_the_same_sums_and_peaks_after_restarts() {
        let root = tempfile::tempdir().unwrap();
        for minutes in [7..23, 23..40, 50..68] {
            record(root.path(), minutes);
        }
        for (since, gap) in [(0, 40..50), (-600, 40..50), (-6000, 30..60)] {
            let answer = summary(root.path(), since..68);
            let frame = &answer.frames[0];
            let web = &frame.services["web"];
            assert_eq!((web.measured_ms, web.cpus()), (51 * 60_000, 0.5));
            assert_eq!(
                (web.peak_memory_kib, frame.time_of_peak(web)),
                (9000, minute(20))
            );
            assert_eq!(answer.gaps, [minute(gap.start)..minute(gap.end)]);
        }
        assert_eq!(summary(root.path(), 60..70).gaps, [minute(68)..minute(70)]);
    }

    #[test]
    fn fine_frames_expire_and_their_peak_stays() {
        let root = tempfile::tempdir().unwrap();
        record(root.path(), 0..300);
        let fine = FrameStore::under(root.path()).segments(Resolution::Fine);
        assert_eq!(fine.list().unwrap()[0], minute(160));
        assert_eq!(summary(root.path(), 180..300).gaps, []);
        assert_eq!(
            summary(root.path(), 0..300).frames[0].host.peak_memory_kib,
            9000
        );
    }

    #[test]
    fn a_clock_that_is_a_year_ahead_for_a_while_loses_nothing() {
        let root = tempfile::tempdir().unwrap();
        for minutes in [0..30, 525_600..525_630, 60..90] {
            record(root.path(), minutes);
        }
        assert_eq!(
            summary(root.path(), -6000..90).frames[0].host.measured_ms,
            60 * 60_000
        );
    }
}

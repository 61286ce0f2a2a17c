//! The requests of a host. The newest are in the access log, which is small and in memory. The
//! recorder copies them to an archive on the disk, and a search reads both.

use std::io;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use telemetry::Selection;
use telemetry::requests::{LogPosition, RETENTION, Request, RequestPage, RequestQuery};

use crate::access_log::AccessLog;
use crate::segments::{Segments, records};

/// The most bytes that the archive takes. A request takes about 20.
const MAX_BYTES: u64 = 128 << 20;
/// A new segment begins after this many bytes, or after this time.
const SEGMENT_BYTES: u64 = 1 << 20;
const SEGMENT_LENGTH: SignedDuration = SignedDuration::from_hours(1);
/// Each thread of the ingress buffers its lines, so they may be out of order by this much.
const DISORDER: SignedDuration = SignedDuration::from_secs(2);
/// A search ends after this time, and says how far it has come.
const SEARCH_TIME: Duration = Duration::from_secs(5);

/// A record of the archive. Its time is that of its first line.
#[derive(Serialize, Deserialize)]
struct Block {
    lines: String,
    /// The end of these lines in the access log. It is in the same record, so that no line is
    /// copied twice or left out, wherever the recorder is killed.
    end: LogPosition,
    follows_loss: bool,
}

#[derive(Debug)]
pub(crate) struct RequestStore {
    archive: Segments,
    ingress_socket: PathBuf,
    /// The end of the newest block, once that is known.
    copied: Option<LogPosition>,
}

impl RequestStore {
    pub(crate) fn new(history: &Path, ingress_socket: PathBuf) -> RequestStore {
        RequestStore {
            archive: Segments(history.join("requests")),
            ingress_socket,
            copied: None,
        }
    }

    /// Removes what is too old or too much, and copies the new lines of the access log.
    pub(crate) fn update(&mut self, now: Timestamp) -> io::Result<()> {
        let mut newest = self.expire(now)?;
        let copied = match self.copied {
            Some(known) => known,
            None => self.snapshot()?.end,
        };
        self.copied = Some(copied);
        let log = AccessLog::open(&self.ingress_socket)?;
        let mut unread = log.after(copied)?;
        for chunk in &unread.chunks {
            let Some(lines) = log.read(chunk)? else {
                unread.follows_loss = true;
                continue;
            };
            // The ingress faces strangers, so its lines are not trusted.
            let time = first_time(&lines).map_or(now, |time| time.clamp(now - RETENTION, now));
            let segment = *newest.insert(self.segment_for(time, newest)?);
            let block = Block {
                lines,
                end: chunk.end(),
                follows_loss: std::mem::take(&mut unread.follows_loss),
            };
            self.archive.append(segment, time, &block)?;
            self.copied = Some(block.end);
        }
        AccessLog::expire(&self.ingress_socket)
    }

    /// Searches from the newest request backwards. `node` is the ID of this node in the query.
    pub(crate) fn search(
        &self,
        query: &RequestQuery,
        selection: &Selection,
        node: &str,
        now: Timestamp,
    ) -> io::Result<RequestPage> {
        let snapshot = match query.after.get(node) {
            Some(&end) => Snapshot {
                end,
                ..Snapshot::default()
            },
            None => self.snapshot()?,
        };
        let log = AccessLog::open(&self.ingress_socket)?;
        let unread = log.after(snapshot.end)?;
        let mut search = Search {
            query: RequestQuery {
                since: query.since.max(Some(now - RETENTION)),
                ..query.clone()
            },
            selection,
            page: RequestPage::default(),
            reached: now,
            deadline: Instant::now() + SEARCH_TIME,
        };
        search.page.position = unread
            .chunks
            .last()
            .map_or(snapshot.end, |chunk| chunk.end());
        for chunk in unread.chunks.iter().rev() {
            match log.read(chunk)? {
                Some(lines) if search.scan(&lines).is_break() => return Ok(search.page),
                Some(_) => {}
                None => search.note_loss(),
            }
        }
        if unread.follows_loss {
            search.note_loss();
        }
        self.search_archive(snapshot, &mut search)?;
        Ok(search.page)
    }

    fn search_archive(&self, snapshot: Snapshot, search: &mut Search<'_>) -> io::Result<()> {
        if search.scan_segment(&snapshot.newest).is_break() {
            return Ok(());
        }
        let mut total = 0;
        for &segment in snapshot.older.iter().rev() {
            total += self.archive.size(segment)?;
            if !search.is_too_new(segment)
                && search.scan_segment(&self.archive.read(segment)?).is_break()
            {
                return Ok(());
            }
        }
        if let Some(oldest) = snapshot
            .older
            .first()
            .filter(|_| total + 3 * SEGMENT_BYTES > MAX_BYTES)
        {
            search.page.warning = Some(format!(
                "requests before {oldest:.0} have been removed to make room"
            ));
        }
        Ok(())
    }

    fn snapshot(&self) -> io::Result<Snapshot> {
        let mut older = self.archive.list()?;
        while let Some(segment) = older.pop() {
            let newest = self.archive.read(segment)?;
            let last: Option<Block> = records(&newest)
                .iter()
                .rev()
                .find_map(|record| record.value());
            if let Some(Block { end, .. }) = last {
                return Ok(Snapshot { older, newest, end });
            }
        }
        Ok(Snapshot::default())
    }

    fn segment_for(&self, time: Timestamp, newest: Option<Timestamp>) -> io::Result<Timestamp> {
        let Some(newest) = newest else {
            return Ok(time);
        };
        if time < newest + SEGMENT_LENGTH && self.archive.size(newest)? < SEGMENT_BYTES {
            return Ok(newest);
        }
        Ok(time.max(newest + SignedDuration::from_secs(1)))
    }

    /// Returns the newest segment that is left.
    fn expire(&self, now: Timestamp) -> io::Result<Option<Timestamp>> {
        let mut newest = None;
        let mut total = 0;
        for segment in self.archive.list()?.into_iter().rev() {
            total += self.archive.size(segment)?;
            if total > MAX_BYTES || segment < now - RETENTION {
                self.archive.remove(segment)?;
            } else {
                newest.get_or_insert(segment);
            }
        }
        Ok(newest)
    }
}

/// The archive at one moment. What is copied later is still read from the access log.
#[derive(Default)]
struct Snapshot {
    older: Vec<Timestamp>,
    /// The content of the newest segment.
    newest: Vec<u8>,
    end: LogPosition,
}

struct Search<'a> {
    query: RequestQuery,
    selection: &'a Selection,
    page: RequestPage,
    /// The time of the oldest line so far.
    reached: Timestamp,
    deadline: Instant,
}

impl Search<'_> {
    fn scan_segment(&mut self, bytes: &[u8]) -> ControlFlow<()> {
        for record in records(bytes).iter().rev() {
            if self.is_too_new(record.time) {
                continue;
            }
            let block: Option<Block> = record.value();
            if let Some(block) = &block {
                self.scan(&block.lines)?;
            }
            if block.is_none() || record.follows_damage {
                self.page.warning = Some(format!(
                    "some requests before {:.0} may be missing: their file is damaged",
                    self.reached
                ));
            } else if block.is_some_and(|block| block.follows_loss) {
                self.note_loss();
            }
        }
        ControlFlow::Continue(())
    }

    /// Offers some lines to the page. Breaks if older ones are not to be read.
    fn scan(&mut self, lines: &str) -> ControlFlow<()> {
        self.reached = first_time(lines).unwrap_or(self.reached);
        if self.is_too_new(self.reached) {
            return ControlFlow::Continue(());
        }
        for line in lines.lines().rev() {
            if self.may_match(line)
                && let Ok(request) = serde_json::from_str(line)
            {
                self.page.offer(request, &self.query, self.selection);
                if self.page.is_complete(&self.query) {
                    return ControlFlow::Break(());
                }
            }
        }
        if self
            .query
            .since
            .is_some_and(|since| since.duration_since(self.reached) > DISORDER)
        {
            return ControlFlow::Break(());
        }
        if Instant::now() > self.deadline {
            self.page.warning = Some(format!(
                "there are too many requests to search them all; for earlier ones, use --until {:.0}",
                self.reached
            ));
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }

    /// Checks the status of a line, which is much quicker than parsing all of it.
    fn may_match(&self, line: &str) -> bool {
        let status = || line.split_once(",\"status\":")?.1.get(..3)?.parse().ok();
        self.query.statuses.is_empty()
            || status().is_some_and(|status| self.query.wants_status(status))
    }

    fn is_too_new(&self, first_line: Timestamp) -> bool {
        self.query
            .until
            .is_some_and(|until| first_line.duration_since(until) > DISORDER)
    }

    fn note_loss(&mut self) {
        let time = self.reached;
        self.page.warning.get_or_insert_with(|| {
            format!("some requests before {time:.0} are missing: the access log overflowed before it was read")
        });
    }
}

fn first_time(lines: &str) -> Option<Timestamp> {
    let first = lines
        .lines()
        .find_map(|line| serde_json::from_str::<Request>(line).ok());
    first.map(|request| request.time)
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::io::Write;
    use std::ops::Range;

    use telemetry::requests::MAX_LISTED;

    use super::*;

    /// An access log in which request `n` is made in second `n`, and has `n` bytes.
    struct Rig(tempfile::TempDir);

    fn second(number: u64) -> Timestamp {
        Timestamp::from_second(1_800_000_000 + number.cast_signed()).unwrap()
    }

    impl Rig {
        fn store(&self) -> RequestStore {
            RequestStore::new(self.0.path(), self.0.path().join("ingress.sock"))
        }

        fn log(&self, numbers: Range<u64>) {
            let [current, _] = ingress::log_files(&self.store().ingress_socket);
            let mut file = fs::File::options()
                .append(true)
                .create(true)
                .open(current)
                .unwrap();
            for bytes in numbers {
                let request = Request {
                    time: second(bytes),
                    bytes,
                    ..Request::default()
                };
                writeln!(file, "{}", serde_json::to_string(&request).unwrap()).unwrap();
            }
        }

        fn rotate(&self) {
            let [current, old] = ingress::log_files(&self.store().ingress_socket);
            fs::copy(&current, old).unwrap();
            fs::write(current, "").unwrap();
        }

        fn check(
            &self,
            query: RequestQuery,
            expected: impl DoubleEndedIterator<Item = u64>,
        ) -> RequestPage {
            let query = RequestQuery {
                limit: MAX_LISTED,
                ..query
            };
            let page = self
                .store()
                .search(&query, &Selection::default(), "n", second(9000))
                .unwrap();
            let found: Vec<u64> = page.listed.iter().map(|request| request.bytes).collect();
            assert_eq!(found, expected.rev().collect::<Vec<_>>());
            page
        }
    }

    #[test]
    fn each_request_is_found_once_across_rotations_and_restarts() {
        let rig = Rig(tempfile::tempdir().unwrap());
        rig.log(0..2000);
        let position = rig.check(RequestQuery::default(), 0..2000).position;
        rig.store().update(second(2000)).unwrap();
        rig.log(2000..2010);
        rig.rotate();
        rig.log(2010..4000);
        let after = [("n".to_owned(), position)].into();
        rig.check(
            RequestQuery {
                after,
                ..RequestQuery::default()
            },
            2000..4000,
        );
        rig.store().update(second(4000)).unwrap();
        rig.rotate();
        rig.store().update(second(4000)).unwrap();
        rig.log(4000..4010);
        assert_eq!(rig.check(RequestQuery::default(), 0..4010).warning, None);
        rig.check(
            RequestQuery {
                since: Some(second(1990)),
                until: Some(second(2020)),
                ..RequestQuery::default()
            },
            1990..2020,
        );
    }

    #[test]
    fn a_loss_is_reported_and_old_requests_are_removed() {
        let rig = Rig(tempfile::tempdir().unwrap());
        let mut store = rig.store();
        rig.log(0..10);
        store.update(second(10)).unwrap();
        for start in [10, 20, 30] {
            rig.rotate();
            rig.log(start..start + 10);
        }
        for _ in 0..2 {
            let page = rig.check(RequestQuery::default(), (0..10).chain(20..40));
            assert!(
                page.warning
                    .unwrap()
                    .contains("before 2027-01-15T08:00:20Z are missing")
            );
            store.update(second(40)).unwrap();
        }
        store.update(second(40) + RETENTION).unwrap();
        assert_eq!(store.archive.list().unwrap(), []);
    }
}

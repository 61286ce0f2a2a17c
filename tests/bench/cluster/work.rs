//! Writes and reads of one client and of many.

use std::path::Path;
use std::time::Instant;

use crate::cluster::etcd::Etcd;
use crate::cluster::group::{Client, Group};
use crate::cluster::ours::Ours;
use crate::measure::{Count, median, percentile};
use crate::row::Bound::{AtLeast, AtMost};
use crate::row::{Bar, Row};

const ROUNDS: Count = Count(5);
/// Writes of one client in a round, one after the other.
const SEQUENTIAL: Count = Count(500);
/// Clients at once, and what each asks in a round.
const CLIENTS: usize = 64;
const EACH: Count = Count(150);
const VALUE: usize = 256;

/// What one group took.
#[derive(Default)]
struct Samples {
    /// Milliseconds of each sequential write.
    sequential: Vec<f64>,
    /// Writes in a second, in each round.
    writes: Vec<f64>,
    /// Reads in a second.
    reads: Vec<f64>,
}

pub(crate) async fn rows(directory: &Path) -> Vec<Row> {
    let ours = Ours::start(directory).await;
    let etcd = Etcd::start(directory).await;
    let mut our = Samples::default();
    let mut their = Samples::default();
    // The first round warms up.
    for round in 0..=ROUNDS.get() {
        if round == 1 {
            (our, their) = Default::default();
        }
        one_round(&ours, round, &mut our).await;
        one_round(&etcd, round, &mut their).await;
    }
    let all = format!("{ROUNDS} rounds of {SEQUENTIAL}");
    let many = format!("{ROUNDS} rounds of {}", CLIENTS * EACH.get());
    let row = |work: &str, rounds: &str, ours, peer, unit, bar| Row {
        work: work.to_owned(),
        rounds: rounds.to_owned(),
        ours,
        peer: Some(("etcd", peer)),
        unit,
        bar,
    };
    vec![
        row(
            "durable write, one after the other, p50",
            &all,
            percentile(&mut our.sequential, 0.5),
            percentile(&mut their.sequential, 0.5),
            "ms",
            Bar::limit(AtMost(1.5)).goal(AtMost(1.0)),
        ),
        row(
            "durable write, one after the other, p99",
            &all,
            percentile(&mut our.sequential, 0.99),
            percentile(&mut their.sequential, 0.99),
            "ms",
            Bar::limit(AtMost(1.5)).goal(AtMost(1.0)),
        ),
        row(
            "durable writes, 64 clients",
            &many,
            median(our.writes),
            median(their.writes),
            "/s",
            Bar::limit(AtLeast(0.8)).goal(AtLeast(1.5)),
        ),
        row(
            "linearizable reads, 64 clients",
            &many,
            median(our.reads),
            median(their.reads),
            "/s",
            Bar::limit(AtLeast(1.3)).goal(AtLeast(2.0)),
        ),
    ]
}

async fn one_round<G: Group>(group: &G, round: usize, samples: &mut Samples) {
    let leader = group.leader().await;
    let mut client = group.client(leader);
    for number in 0..SEQUENTIAL.get() {
        let began = Instant::now();
        let key = format!("s{round}-{number}");
        assert!(
            client.put(key, vec![7; VALUE]).await,
            "{}: a write",
            G::NAME
        );
        samples.sequential.push(began.elapsed().as_secs_f64() * 1e3);
    }
    let put = async |mut client: G::Client, worker: usize, number: usize| {
        let key = format!("p{round}-{worker}-{number}");
        client.put(key, vec![7; VALUE]).await
    };
    samples.writes.push(rate(&client, put).await);
    let get =
        async |mut client: G::Client, _: usize, _: usize| client.get(format!("s{round}-0")).await;
    samples.reads.push(rate(&client, get).await);
}

/// How much in a second is answered to all clients together.
async fn rate<C: Client>(client: &C, ask: impl AsyncFn(C, usize, usize) -> bool) -> f64 {
    let began = Instant::now();
    let workers = (0..CLIENTS).map(|worker| {
        let client = client.clone();
        let ask = &ask;
        async move {
            for number in 0..EACH.get() {
                assert!(ask(client.clone(), worker, number).await, "an answer");
            }
        }
    });
    futures_util::future::join_all(workers).await;
    #[allow(clippy::cast_precision_loss)]
    let asked = (CLIENTS * EACH.get()) as f64;
    asked / began.elapsed().as_secs_f64()
}

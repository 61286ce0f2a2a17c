//! Benchmarks of one host, of a cluster and of its network. Peers are measured in the same run.
//!
//! `bench [ROW]...` measures those rows, or all. It exits with 1 if a row can't be measured or
//! misses its limit. The limits don't apply if `MINI_BENCH_DIVISOR` has made the rows smaller than
//! they expect. Goals are only printed.

mod adopt;
mod applications;
mod backups;
mod cluster;
mod distance;
mod following;
mod host;
mod hostile_key;
mod idle;
mod ingress;
mod measure;
mod network;
mod reboots;
mod recording;
mod releases;
mod report;
mod row;
mod switch;
mod volumes;

use std::process::ExitCode;

const PARTS: &str = include_str!("../runner/parts.toml");

fn main() -> ExitCode {
    let selected: Vec<String> = std::env::args().skip(1).collect();
    if let [word, plan] = &selected[..]
        && word == cluster::FLEET
    {
        cluster::block_on(cluster::fleet(plan));
        return ExitCode::SUCCESS;
    }
    let known = [
        &host::ROWS.map(|row| row.0)[..],
        &cluster::ROWS.map(|row| row.0),
        &network::ROWS.map(|row| row.0),
        &volumes::ROWS.map(|row| row.0),
        &releases::ROWS.map(|row| row.0),
        &following::ROWS.map(|row| row.0),
        &switch::ROWS.map(|row| row.0),
        &backups::ROWS.map(|row| row.0),
        &distance::ROWS.map(|row| row.0),
        &applications::ROWS.map(|row| row.0),
        &recording::ROWS.map(|row| row.0),
        &idle::ROWS.map(|row| row.0),
        &[
            "adopt",
            "hostile-key",
            "ingress",
            "ingress-before",
            "ingress-memory",
            "reboots",
        ],
    ]
    .concat();
    for name in &known {
        assert!(
            PARTS.contains(&format!("\"{name}\"")),
            "the row {name} would never run: add it to tests/runner/parts.toml"
        );
    }
    if let Some(unknown) = selected.iter().find(|name| !known.contains(&name.as_str())) {
        eprintln!("bench: no row {unknown}; there are {}", known.join(" "));
        return ExitCode::from(2);
    }
    let divisor = measure::divisor();
    if divisor > 1 {
        println!("Rounds and sizes are divided by {divisor}, so the limits don't apply.\n");
    }
    let mut report = report::Report::new(selected);
    host::measure(&mut report);
    cluster::measure(&mut report);
    for (name, measure) in network::ROWS {
        report.add(name, measure);
    }
    let others = [
        &volumes::ROWS[..],
        &releases::ROWS,
        &following::ROWS,
        &switch::ROWS,
        &backups::ROWS,
        &distance::ROWS,
        &applications::ROWS,
        &recording::ROWS,
        &idle::ROWS,
    ];
    for (name, measure) in others.concat() {
        report.add(name, || row::table(name, measure()));
    }
    report.add("adopt", || row::table("adopt", adopt::rows()));
    report.add("hostile-key", || {
        row::table("hostile-key", hostile_key::rows())
    });
    report.add("ingress-before", || {
        row::table("ingress-before", ingress::beside_earlier_build())
    });
    report.add("ingress", || row::table("ingress", ingress::speed()));
    report.add("ingress-memory", || {
        row::table("ingress-memory", ingress::memory())
    });
    report.add("reboots", || row::table("reboots", reboots::rows()));
    report.finish(divisor == 1)
}

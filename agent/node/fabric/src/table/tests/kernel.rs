//! The kernel and `nft` read the table as intended.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Instant;

use network::nft::Nft;
use network::nft::table::{CLUSTER_TABLE, Table};
use network::nft::wire::Family;
use proptest::strategy::{Strategy, ValueTree};

use super::{fabrics, table_of};
use crate::lab;
use crate::model::Backend;
use crate::table;
use crate::table::samples::*;

#[test]
fn the_kernel_makes_the_whole_of_a_difference() {
    lab::in_own_netns(|| {
        let mut nft = Nft::open().unwrap();
        let mut known = table_of(&three_hosts());
        nft.replace(&known).unwrap();
        let mut runner = proptest::test_runner::TestRunner::deterministic();
        for round in 0..60 {
            let to = table_of(&fabrics().new_tree(&mut runner).unwrap().current());
            nft.change(&known, &to).unwrap();
            assert!(nft.holds(&to).unwrap(), "round {round}: {to}");
            assert_eq!(nft.holds(&known).unwrap(), known == to, "round {round}");
            known = to;
        }
        nft.remove_table(Family::Ip, CLUSTER_TABLE).unwrap();
        assert!(!nft.holds(&known).unwrap());
    });
}

/// Normalizes a listing: `nft` has its own order and notation for elements, quotes and masks.
fn comparable(text: &str) -> Vec<String> {
    let joined = text.replace(",\n", ", ");
    let lines = joined.lines().map(|line| {
        let words = line.split_whitespace().collect::<Vec<_>>().join(" ");
        let words = words
            .replace("dnat ip to", "dnat to")
            .replace("dnat ip6 to", "dnat to")
            .replace("timeout 1m", "timeout 60s")
            .replace("ct status & dnat == 0", "ct status ! dnat")
            .replace("mark & 0xffe00000 == 0x6d000000", "mark 0x6d000000/11")
            .replace("mark & 0xfff00000 == 0x6d100000", "mark 0x6d100000/12")
            .replace("@th,96,24 7170414", "@th,96,24 0x6d696e")
            .replace("/128", "")
            .replace("meta l4proto tcp reject", "reject");
        match words.split_once("elements = { ") {
            Some((_, list)) => {
                let mut elements: Vec<&str> = list.trim_end_matches(" }").split(", ").collect();
                elements.sort_unstable();
                elements.join(", ")
            }
            None => words,
        }
    });
    lines.filter(|line| !line.is_empty()).collect()
}

// It expects the spelling of Debian 12's `nft`.
#[testkit::settings(tier = ci)]
#[test]
fn the_kernel_reads_the_table_as_we_do() {
    lab::in_own_netns(|| {
        for fabric in [three_hosts(), encrypted()] {
            read_by_the_kernel(&table_of(&fabric));
            let ipv6 = table::of_ipv6(&with_ipv6(fabric), &BTreeSet::new());
            read_by_the_kernel(&ipv6.unwrap());
        }
    });
}

fn read_by_the_kernel(whole: &Table) {
    let mut nft = Nft::open().unwrap();
    nft.replace(whole).unwrap();
    assert!(nft.holds(whole).unwrap());
    let listing = Command::new("nft")
        .args(["list", "table", whole.family.name(), CLUSTER_TABLE])
        .output()
        .unwrap();
    let listing = String::from_utf8(listing.stdout).unwrap();
    assert_eq!(comparable(&listing), comparable(&whole.to_string()));
    // `nft` accepts its own output.
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("listing");
    std::fs::write(&file, &listing).unwrap();
    nft.remove_table(whole.family, CLUSTER_TABLE).unwrap();
    let loaded = Command::new("nft").arg("-f").arg(&file).status().unwrap();
    assert!(loaded.success(), "{listing}");
    let again = Command::new("nft")
        .args(["list", "table", whole.family.name(), CLUSTER_TABLE])
        .output()
        .unwrap();
    assert_eq!(String::from_utf8(again.stdout).unwrap(), listing);
    nft.remove_table(whole.family, CLUSTER_TABLE).unwrap();
}

#[test]
fn changes_by_other_programs_are_noticed() {
    lab::in_own_netns(|| {
        let whole = table_of(&three_hosts());
        let mut nft = Nft::open().unwrap();
        let mut check = |command: &str, held: bool| {
            nft.replace(&whole).unwrap();
            let before = nft.generation().unwrap();
            let words: Vec<&str> = command.split(' ').collect();
            let status = Command::new("nft").args(words).status().unwrap();
            assert!(status.success(), "{command}");
            assert_ne!(nft.generation().unwrap(), before, "{command}");
            assert_eq!(nft.holds(&whole).unwrap(), held, "{command}");
        };
        check("add table ip other", true);
        check("add chain ip mini-cluster other", true);
        check("add set ip mini-cluster other { type ipv4_addr; }", true);
        check("flush ruleset", false);
        check("delete table ip mini-cluster", false);
        check("flush chain ip mini-cluster forward", false);
        check("add rule ip mini-cluster forward accept", false);
        check("insert rule ip mini-cluster guard drop", false);
        check("flush map ip mini-cluster vips", false);
        check(
            "delete element ip mini-cluster refused_vips { 10.20.0.4 }",
            false,
        );
        check(
            "add element ip mini-cluster refused_vips { 10.20.0.5 }",
            false,
        );
        check(
            "add element ip mini-cluster subnets { 10.99.0.0/16 }",
            false,
        );
    });
}

/// Measures the table of a large cluster. The times are not asserted: `--nocapture` prints them.
#[test]
fn cost_of_a_large_cluster() {
    lab::in_own_netns(|| {
        let fabric = large(500, 10);
        let started = Instant::now();
        let whole = table_of(&fabric);
        println!("table of 500 x 10: {:?}", started.elapsed());
        let mut nft = Nft::open().unwrap();
        let started = Instant::now();
        nft.replace(&whole).unwrap();
        println!("written: {:?}", started.elapsed());
        let started = Instant::now();
        nft.replace(&whole).unwrap();
        println!("replaced: {:?}", started.elapsed());

        let mut measure = |what: &str, change: &dyn Fn(&mut Backend)| {
            let mut changed = fabric.clone();
            let service = changed.services.values_mut().nth(250).unwrap();
            change(service.backends.values_mut().next().unwrap());
            let after = table_of(&changed);
            let mut times = Vec::new();
            for _ in 0..20 {
                for (from, to) in [(&whole, &after), (&after, &whole)] {
                    let started = Instant::now();
                    nft.change(from, to).unwrap();
                    times.push(started.elapsed());
                }
            }
            times.sort_unstable();
            let best = times[0];
            let median = times[20];
            let worst = times[39];
            println!("{what}: {best:?}, median {median:?}, worst {worst:?}");
        };
        measure("another address", &|backend| {
            backend
                .addresses
                .insert("front".to_owned(), [10, 99, 0, 1].into());
        });
        measure("one less", &|backend| backend.ready = false);
        let started = Instant::now();
        assert!(nft.holds(&whole).unwrap());
        println!("read back: {:?}", started.elapsed());
    });
}

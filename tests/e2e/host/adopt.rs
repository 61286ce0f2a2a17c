//! `minictl adopt` with a real dockerd. The scripts are in `tests/e2e/adopt`.

fn run(script: &str) {
    tests::adoption::run(&tests::host!(), script);
}

#[testkit::settings(tier = release)]
#[test]
fn servers_without_data_lose_no_connection() {
    run("stateless");
}

#[test]
fn a_database_moves_with_all_rows_despite_kills_and_goes_back() {
    run("database");
}

#[testkit::settings(tier = release)]
#[test]
fn a_failed_move_goes_back_and_destroys_nothing() {
    run("failures");
}

#[testkit::settings(tier = release)]
#[test]
fn changes_after_the_plan_are_noticed() {
    run("late-changes");
}

#[testkit::settings(tier = release)]
#[test]
fn an_undo_waits_for_dockers_containers() {
    run("undo");
}

#[testkit::settings(tier = release)]
#[test]
fn containers_keep_what_docker_reports_badly() {
    run("details classic");
}

#[testkit::settings(tier = release)]
#[test]
fn containers_move_from_the_image_store_of_containerd() {
    run("details containerd");
}

#[testkit::settings(tier = release)]
#[test]
fn the_plan_finds_an_image_that_docker_would_save_without_layers() {
    use tests::image::{Compression, Image, busybox_layer};

    let mut host = tests::host!();
    for (tag, compression) in [("gzip", Compression::Gzip), ("zstd", Compression::Zstd)] {
        let image = Image::new().layer(busybox_layer(), compression);
        host.registry().push("twin", tag, &image);
    }
    tests::adoption::run(&host, "incomplete");
}

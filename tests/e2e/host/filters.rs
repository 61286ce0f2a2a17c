//! Filters choose no more than Docker's, because what they choose is often removed.

#[test]
fn filters_leave_out_what_is_in_doubt() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl("network create keep").ok();
    let create =
        format!("run -d --init --name user --network none -v keep:/data {image} sleep 1000");
    let id = host.minictl(create).ok().text();
    host.minictl("network inspect none").ok().has(&id);
    host.minictl("stop user").ok();
    for list in [
        "volume ls -qf name=^[^k]",
        "volume ls -qf dangling=true",
        "network ls -qf name=/",
        "images -qf reference=**",
    ] {
        host.minictl(list).ok().prints("");
    }

    // An hour ago in Tokyo is eight hours from now if it is read as UTC.
    let prune = "minictl container prune -f --filter until=$(date -d '-1 hour' +%FT%T)";
    host.script(&format!("export TZ=JST-9; {prune}")).ok();
    assert_eq!(host.containers().len(), 1);

    let record = host
        .data_root()
        .join(format!("containers/{id}/container.json"));
    let whole = std::fs::read(&record).expect("the record");
    std::fs::write(&record, "{").expect("a damaged record");
    for noun in ["volume", "network"] {
        host.minictl([noun, "ls", "-qf", "dangling=true"])
            .refused(1, &["damaged"])
            .prints("");
    }
    std::fs::write(&record, whole).expect("the record again");
    host.minictl("rm user").ok();
}

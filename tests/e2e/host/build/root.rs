//! The root directory of a container belongs to root and has the mode 0755, whatever its layers
//! say.

use tar::EntryType;
use tests::accounts::Accounts;
use tests::image::{Compression, Image, Layer};

use super::{inside, layers};

#[test]
fn no_layer_decides_about_the_root_directory() {
    let mut host = tests::host!();
    let closed = Layer::new().entry("./", EntryType::Directory, 0o700, (7, 8), "", &[]);
    let image = Image::busybox().layer(closed, Compression::Gzip);
    let image = host.registry().push("closed", "latest", &image);

    let show = "stat -c %a:%u:%g /";
    host.script(&format!(
        "umask 077; minictl run --rm --network none --user 1000 {image} {show}"
    ))
    .ok()
    .prints("755:0:0");

    let run = format!("run --rm --network none --user 1000 {image} {show}");
    let accounts = Accounts::create(&host);
    accounts.user("ann").minictl(&*run).ok().prints("755:0:0");
    host.minictl(run.replace("--rm", "--rm --userns auto"))
        .ok()
        .prints("755:0:0");

    host.write_file(
        "context/Dockerfile",
        format!(
            "FROM {image}
RUN test $({show}) = 755:0:0 && chmod 700 / && chown 7:8 /
ADD closed.tar /
USER 1000
RUN test $({show}) = 755:0:0
"
        ),
    );
    host.script(&format!(
        "mkdir -m 700 closed; touch closed/added; tar -C closed -cf context/closed.tar .
        minictl build --network none -t built context
        minictl run --name changed --network none {image} chmod 700 /
        minictl commit changed committed; minictl export changed | minictl import - imported
        minictl rm changed; minictl import context/closed.tar; minictl image verify --dry-run"
    ))
    .ok();

    for name in ["built", "committed", "imported"] {
        inside(&host, name, show).prints("755:0:0");
    }
    assert_eq!(layers(&host, "built")[2..], ["", "added", ""]);
}

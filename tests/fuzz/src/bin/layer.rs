#![no_main]
//! Layers of images. They are unpacked on a root file system of their own, in memory: what leaves
//! its directory is seen, and harms nothing.

use std::io;
use std::path::Path;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

libfuzzer_sys::fuzz_target!(init: enclose().expect("root can mount"), |data: &[u8]| {
    images::fuzz::layer(data, Path::new("/work"));
    let names = std::fs::read_dir("/").expect("the root").count();
    assert_eq!(names, 2, "beside /proc and /work there is something in /");
});

/// The working directory stays outside, for libFuzzer's files.
fn enclose() -> io::Result<()> {
    let none: Option<&str> = None;
    unshare(CloneFlags::CLONE_NEWNS)?;
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)?;
    let size = Some("size=512m");
    mount(Some("tmpfs"), "/mnt", Some("tmpfs"), MsFlags::empty(), size)?;
    std::fs::create_dir("/mnt/work")?;
    std::fs::create_dir("/mnt/proc")?;
    mount(Some("/proc"), "/mnt/proc", none, MsFlags::MS_BIND, none)?;
    let read_only = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
    mount(none, "/mnt/proc", none, read_only, none)?;
    std::os::unix::fs::chroot("/mnt")
}

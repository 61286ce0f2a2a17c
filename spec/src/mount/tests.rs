use super::*;

fn shown(spec: &MountSpec) -> String {
    let source = match &spec.source {
        MountSource::Bind {
            source,
            create,
            recursive,
        } => format!(
            "bind {}{}{}",
            source.display(),
            if *create { " create" } else { "" },
            if *recursive { "" } else { " alone" }
        ),
        MountSource::Volume { name, nocopy, made } => {
            let options = made.labels.iter().chain(made.options.as_map());
            let options: String = options
                .map(|(name, value)| format!(" {name}={value}"))
                .collect();
            format!(
                "volume {}{}{options}",
                name.as_deref().unwrap_or("-"),
                if *nocopy { " nocopy" } else { "" }
            )
        }
        MountSource::Tmpfs {
            size,
            mode,
            options,
        } => format!(
            "tmpfs {} {:o} {}",
            size.map_or(0, |s| s.0),
            mode.unwrap_or(0),
            options.join(",")
        ),
        MountSource::Image { name, .. } => format!("image {name} {:?}", spec.subpath),
    };
    let access = if spec.read_only { "ro" } else { "rw" };
    let propagation = spec.propagation.as_deref().unwrap_or("-");
    format!(
        "{source} on {} {access} {propagation}",
        spec.target.display()
    )
}

fn compare(text: &str, read: Result<MountSpec, ParseError>, expected: Result<&str, &str>) {
    match (read, expected) {
        (Ok(spec), Ok(expected)) => assert_eq!(shown(&spec), expected, "{text:?}"),
        (Err(error), Err(expected)) => {
            assert!(error.to_string().contains(expected), "{text:?}: {error}")
        }
        (read, expected) => panic!("{text:?}: {read:?}, expected {expected:?}"),
    }
}

#[test]
fn volumes_are_read() {
    fn check(text: &str, expected: Result<&str, &str>) {
        compare(
            text,
            MountSpec::parse_volume(text, Path::new("/work")),
            expected,
        );
    }
    check("/data", Ok("volume - on /data rw -"));
    check("db:/data", Ok("volume db on /data rw -"));
    check("db:/data:ro", Ok("volume db on /data ro -"));
    check("db:/data:ro,nocopy", Ok("volume db nocopy on /data ro -"));
    check("/a:/b", Ok("bind /a create on /b rw -"));
    check("/a:/b:ro,z", Ok("bind /a create on /b ro -"));
    check("/a:/b:rshared", Ok("bind /a create on /b rw rshared"));
    check("./a:/b", Ok("bind /work/a create on /b rw -"));
    check("../a:/b", Ok("bind /a create on /b rw -"));
    check(".:/b", Ok("bind /work create on /b rw -"));
    check("/a/../c:/b//d/", Ok("bind /c create on /b/d rw -"));
    check("/data:ro", Ok("volume - on /data ro -"));
    check("db:data", Err("SOURCE:TARGET"));
    check("db:data:ro", Err("not an absolute path"));
    check("db:/", Err("nothing can be mounted on /"));
    check("/a:/b/..", Err("nothing can be mounted on /"));
    check(":/b", Err("source is empty"));
    check("a b:/c", Err("not a valid volume name"));
    check("-x:/c", Err("not a valid volume name"));
    check("a/b:/c", Err("not a valid volume name"));
    check("db:/data:rshared", Err("can't be used with this mount"));
    check("/a:/b:nocopy", Err("can't be used with this mount"));
    check("/a:/b:shiny", Err("unknown"));
    check("/a:/b:ro:rw", Err("SOURCE:TARGET"));
    check("", Err("not an absolute path"));
}

#[test]
fn mounts_are_read() {
    fn check(text: &str, expected: Result<&str, &str>) {
        compare(
            text,
            MountSpec::parse_mount(text, Some(Path::new("/work"))),
            expected,
        );
    }
    check("type=bind,source=/a,target=/b", Ok("bind /a on /b rw -"));
    check("type=bind,src=/a,dst=/b,readonly", Ok("bind /a on /b ro -"));
    check(
        "type=bind,src=/a,dst=/b,readonly=false",
        Ok("bind /a on /b rw -"),
    );
    check(
        "type=bind,src=./a,dst=/b,bind-propagation=rslave",
        Ok("bind /work/a on /b rw rslave"),
    );
    check(
        "type=bind,src=/a,dst=/b,bind-nonrecursive",
        Ok("bind /a alone on /b rw -"),
    );
    check("source=db,target=/b", Ok("volume db on /b rw -"));
    check("type=volume,target=/b", Ok("volume - on /b rw -"));
    check(
        "type=volume,source=db,target=/b,volume-nocopy",
        Ok("volume db nocopy on /b rw -"),
    );
    check(
        "type=tmpfs,target=/b,tmpfs-size=1m,tmpfs-mode=1770",
        Ok("tmpfs 1048576 1770  on /b rw -"),
    );
    check(
        "source=db,target=/b,volume-driver=local,volume-label=a=b,volume-opt=type=nfs,volume-opt=device=:/x,\"volume-opt=o=addr=nas,rw\"",
        Ok("volume db a=b device=:/x o=addr=nas,rw type=nfs on /b rw -"),
    );
    check(
        "source=db,target=/b,volume-opt=type=nfs",
        Err("`device` is missing"),
    );
    check("source=db,target=/b,volume-driver=other", Err("use local"));
    check(
        "type=bind,source=/a,target=/b,volume-label=a",
        Err("volume-* can't be used"),
    );
    check("type=bind,target=/b", Err("source= is missing"));
    check("type=bind,source=a,target=/b", Err("not an absolute path"));
    check(
        "source=d-{{.Task.Slot}},target=/d",
        Ok("volume d-{{.Task.Slot}} on /d rw -"),
    );
    check("source=/a,target=/b", Err("not a valid volume name"));
    check("source=d,target=d", Err("not an absolute path"));
    check("type=volume,source=db", Err("target= is missing"));
    check(
        "type=npipe,source=a,target=/b",
        Err("not bind, volume, tmpfs or image"),
    );
    check(
        "type=image,src=a:1,dst=/b,readonly=false",
        Ok("image a:1 None on /b ro -"),
    );
    check(
        "type=image,src=a,dst=/b,image-subpath=c",
        Ok("image a Some(\"c\") on /b ro -"),
    );
    check(
        "type=image,src=a,dst=/b,image-subpath=/c",
        Err("relative path"),
    );
    check(
        "type=image,src=a,dst=/b,volume-subpath=c",
        Err("volume-* can't"),
    );
    check("type=image,dst=/b", Err("source= is missing"));
    check("src=a,dst=/b,image-subpath=c", Err("image-* can't"));
    check("type=tmpfs,source=a,target=/b", Err("source can't be used"));
    check(
        "type=volume,tmpfs-size=1m,target=/b",
        Err("tmpfs-* can't be used"),
    );
    check("type=bind,source=/a,target=/b,color=red", Err("unknown"));
    check(
        "type=bind,source=/a,target=/b,ro=perhaps",
        Err("neither true nor false"),
    );
    check("type=tmpfs,target=/b,tmpfs-mode=99", Err("octal"));
    check(
        "type=bind,source=/a,target=/b,bind-propagation=x",
        Err("not one of"),
    );
}

#[test]
fn a_service_has_no_current_directory() {
    let read = MountSpec::parse_mount("type=bind,source=./a,target=/b", None);
    assert!(read.unwrap_err().to_string().contains("\"./a\""));
}

#[test]
fn tmpfs_is_read() {
    fn check(text: &str, expected: Result<&str, &str>) {
        compare(text, MountSpec::parse_tmpfs(text), expected);
    }
    check("/run", Ok("tmpfs 0 0  on /run rw -"));
    check(
        "/run:size=64m,mode=1777,noexec",
        Ok("tmpfs 67108864 1777 noexec on /run rw -"),
    );
    check("/run:ro,uid=5", Ok("tmpfs 0 0 uid=5 on /run ro -"));
    check("run", Err("not an absolute path"));
    check("/run:size=x", Err("size"));
    for option in [
        "async",
        "defaults",
        "nodiratime",
        "size=50%",
        "nr_inodes=1k",
        "mpol=bind:0",
    ] {
        let expected = format!("tmpfs 0 0 {option} on /run rw -");
        check(&format!("/run:{option}"), Ok(&expected));
    }
    for option in [
        "what",
        "bind",
        "remount",
        "size=x%",
        "nr_inodes=k",
        "mpol=any",
    ] {
        check(&format!("/run:{option}"), Err("unknown"));
    }
}

#[test]
fn volumes_of_others_are_read() {
    fn check(text: &str, expected: Option<(&str, Option<bool>)>) {
        let read = text.parse::<VolumesFrom>().ok();
        assert_eq!(
            read.as_ref().map(|v| (v.container.as_str(), v.read_only)),
            expected,
            "{text:?}"
        );
    }
    check("db", Some(("db", None)));
    check("db:ro", Some(("db", Some(true))));
    check("db:rw", Some(("db", Some(false))));
    check("db:x", None);
    check("", None);
}

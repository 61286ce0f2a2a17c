//! Terminals: `-t`, window size, detaching, raw input.

#[test]
fn run_with_a_terminal_has_its_size_and_type() {
    let mut host = tests::host!();
    let image = host.busybox();
    let done = host.terminal(
        &[
            "run",
            "-it",
            "--rm",
            "--network",
            "none",
            &image,
            "sh",
            "-c",
            "tty; stty size; echo $TERM; test -t 0 && test -t 1 && test -t 2 && echo all",
        ],
        &[],
    );
    let said = done.stdout.replace('\r', "");
    for line in ["/dev/pts/0", "40 132", "xterm", "all"] {
        assert!(said.contains(line), "{line} in {done}");
    }
    assert_eq!(done.code, 0, "{done}");
}

#[test]
fn a_shell_on_a_terminal_gets_input_and_returns_its_exit_code() {
    let mut host = tests::host!();
    let image = host.busybox();
    let done = host.terminal(
        &["run", "-it", "--rm", "--network", "none", &image, "sh"],
        &[("# ", "echo typed-$((40+2))\n"), ("typed-42", "exit 5\n")],
    );
    assert!(done.stdout.contains("typed-42"), "{done}");
    assert_eq!(done.code, 5, "{done}");
}

#[test]
fn a_terminal_is_refused_if_the_input_is_none() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!("run -it --rm {image} true"))
        .refused(1, &["tty"]);
    // Without -i, this is valid, as in Docker: the terminal is only for output.
    host.minictl(format!(
        "run -t --rm --network none {image} sh -c 'test -t 1 && echo yes'"
    ))
    .ok()
    .has("yes");
}

#[test]
fn control_p_control_q_detaches() {
    let mut host = tests::host!();
    let image = host.busybox();
    let left = host.terminal(
        &[
            "run",
            "-it",
            "--name",
            "left",
            "--network",
            "none",
            &image,
            "sh",
        ],
        &[("# ", "\u{10}\u{11}")],
    );
    assert_eq!(left.code, 0, "{left}");
    assert_eq!(
        host.inspect("left", "/State/Running"),
        serde_json::json!(true)
    );
    let back = host.terminal(&["attach", "left"], &[("", "\n"), ("# ", "exit 3\n")]);
    assert_eq!(back.code, 3, "{back}");
    host.minictl("rm -f left").ok();
}

#[test]
fn exec_can_have_a_terminal() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!(
        "run -d --name there --network none {image} sleep 1000"
    ))
    .ok();
    let done = host.terminal(
        &["exec", "-it", "there", "sh", "-c", "tty; stty size; exit 4"],
        &[],
    );
    assert!(done.stdout.contains("/dev/pts/"), "{done}");
    assert!(done.stdout.contains("40 132"), "{done}");
    assert_eq!(done.code, 4, "{done}");
    host.minictl("rm -f there").ok();
}

#[test]
fn exec_without_a_terminal_does_not_get_the_callers() {
    let mut host = tests::host!();
    let image = host.busybox();
    host.minictl(format!(
        "run -d --name there --network none {image} sleep 1000"
    ))
    .ok();
    let script = "for n in 0 1 2; do test -t $n && echo terminal $n; done; cat; exit 5";
    for options in [&["exec"][..], &["exec", "-i"]] {
        let line = [options, &["there", "sh", "-c", script]].concat();
        // Without -i, the input is empty. With -i, it is what is typed.
        let talk: &[_] = if options.len() == 1 {
            &[]
        } else {
            &[("", "typed\n\u{4}")]
        };
        let done = host.terminal(&line, talk);
        assert_eq!(done.code, 5, "{done}");
        assert!(!done.stdout.contains("terminal"), "{done}");
        assert_eq!(
            done.stdout.matches("typed").count(),
            2 * talk.len(),
            "{done}"
        );
    }
    host.minictl("rm -f there").ok();
}

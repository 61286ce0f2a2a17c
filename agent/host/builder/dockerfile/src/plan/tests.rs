use serde_json::json;

use super::*;
use crate::mount::{MountKind, Permissions};
use crate::step::{Action, Copy, Run, Source};

fn options(args: &[(&str, &str)]) -> Options {
    let pair = |(name, value): &(&str, &str)| (name.to_string(), value.to_string());
    Options {
        args: args.iter().map(pair).collect(),
        build_platform: "linux/amd64".to_owned(),
        target_platform: "linux/arm/v7".to_owned(),
        ..Options::default()
    }
}

/// Every image has a command and a variable; the image `triggers` also has `ONBUILD` triggers.
fn try_plan(text: &str, options: &Options) -> Result<Plan, Error> {
    let file = Dockerfile::parse(text)?;
    let mut images = BTreeMap::new();
    loop {
        let missing = match plan(&file, options, &images)? {
            PlanOutcome::Ready(plan) => return Ok(plan),
            PlanOutcome::NeedsImages(missing) => missing,
        };
        for name in missing.into_keys() {
            let mut config = json!({"Cmd": ["sh"], "Env": ["PATH=/bin"]});
            if name.reference == "triggers" {
                config["OnBuild"] = json!(["COPY --from=tools /a /b", "ENV FIRED=$PATH"]);
            }
            images.insert(name, serde_json::from_value(config).unwrap());
        }
    }
}

fn planned(text: &str) -> Plan {
    try_plan(text, &options(&[])).unwrap()
}

/// The last stage of a file that begins with `FROM base`.
fn stage(instructions: &str) -> Stage {
    let mut plan = planned(&format!("FROM base\n{instructions}"));
    plan.stages.pop().unwrap()
}

fn last_action(plan: &Plan) -> Action {
    let last = plan.stages.last().unwrap().steps.last().unwrap();
    last.action.clone().unwrap()
}

fn run_with(instructions: &str, args: &[(&str, &str)]) -> Run {
    let plan = try_plan(&format!("FROM base\n{instructions}"), &options(args));
    match last_action(&plan.unwrap()) {
        Action::Run(run) => run,
        other => panic!("{other:?}"),
    }
}

fn copy(instructions: &str) -> Copy {
    match last_action(&planned(&format!("FROM base\n{instructions}"))) {
        Action::Copy(copy) => copy,
        other => panic!("{other:?}"),
    }
}

#[test]
fn commands_see_the_latest_env_or_arg() {
    for (instructions, args, expected) in [
        ("ENV X=env\nARG X=arg\nENV Y=$X", &[][..], "X=arg Y=arg"),
        ("ARG X=arg\nENV X=env", &[], "X=env"),
        ("ENV X=env\nARG X", &[("X", "cli")], "X=cli"),
        ("ARG a=1 b=$a", &[], "a=1 b=1"),
        ("ENV a=1 b=$a", &[], "a=1 b="),
        ("ARG X=1\nARG X\nARG UNSET", &[("OTHER", "1")], "X=1"),
        ("ARG TARGETARCH=zzz", &[], "TARGETARCH=zzz"),
        (
            "ARG TARGETVARIANT BUILDOS",
            &[],
            "TARGETVARIANT=v7 BUILDOS=linux",
        ),
        ("ENV T hello \"big  world\"", &[], "T=hello big  world"),
        ("ENV A = b", &[], "A== b"),
        ("FROM base AS a\nARG X=1\nFROM a", &[], "X=1"),
        ("ARG X=1\nFROM base\nENV Y=$X", &[], "Y="),
    ] {
        let run = run_with(&format!("{instructions}\nRUN env"), args);
        assert_eq!(run.env[1..].join(" "), expected, "{instructions}");
    }
    let config = stage("ENV X=env\nARG X=arg\nENV Y=$X").config;
    assert_eq!(config.env, ["PATH=/bin", "X=env", "Y=arg"]);
}

#[test]
fn global_arguments_reach_from_and_stages_that_declare_them() {
    let plan =
        planned("ARG V=1 I=base:$V\nFROM --platform=$BUILDPLATFORM $I\nENV A=$V\nARG V\nENV B=$V");
    let image = ImageName {
        reference: "base:1".to_owned(),
        platform: "linux/amd64".to_owned(),
    };
    assert_eq!(plan.stages[0].base, Some(Input::Image(image)));
    assert_eq!(plan.stages[0].config.env, ["PATH=/bin", "A=", "B=1"]);
}

#[test]
fn proxies_are_not_in_the_history_or_the_cache_key() {
    let options = options(&[("HTTP_PROXY", "http://proxy")]);
    let plan = try_plan("FROM base\nARG A=1\nRUN env", &options).unwrap();
    assert_eq!(plan.stages[0].steps[1].history, "RUN |1 A=1 /bin/sh -c env");
    let action = last_action(&plan);
    assert!(!json!(action).to_string().contains("proxy"));
    let Action::Run(run) = action else { panic!() };
    let both = ["HTTP_PROXY=http://proxy", "http_proxy=http://proxy"];
    assert_eq!(run.proxy_env, both);
}

#[test]
fn instructions_change_the_configuration() {
    for (instructions, field, expected) in [
        (
            "CMD ['a', 'b']",
            "Cmd",
            json!(["/bin/sh", "-c", "['a', 'b']"]),
        ),
        (
            "SHELL [\"bash\", \"-ec\"]\nCMD $x",
            "Cmd",
            json!(["bash", "-ec", "$x"]),
        ),
        ("ENTRYPOINT []", "Cmd", json!(null)),
        ("ENTRYPOINT []", "Entrypoint", json!(null)),
        ("CMD [\"a\"]\nENTRYPOINT [\"e\"]", "Cmd", json!(["a"])),
        ("EXPOSE 8080:80", "ExposedPorts", json!({"80/tcp": {}})),
        (
            "ARG P=\"1 2/udp\"\nEXPOSE $P",
            "ExposedPorts",
            json!({"1/tcp": {}, "2/udp": {}}),
        ),
        ("WORKDIR /w/\nWORKDIR x/../y", "WorkingDir", json!("/w/y")),
        (
            "VOLUME [\"/a b\"]\nVOLUME /c",
            "Volumes",
            json!({"/a b": {}, "/c": {}}),
        ),
        (
            "label \"a.b\"=\"c d\" \\\n # note\n\n e=",
            "Labels",
            json!({"a.b": "c d", "e": ""}),
        ),
        ("STOPSIGNAL SIGQUIT", "StopSignal", json!("SIGQUIT")),
        ("HEALTHCHECK NONE", "Healthcheck", json!({"Test": ["NONE"]})),
        (
            "HEALTHCHECK --interval=1s --retries=2 CMD a b",
            "Healthcheck",
            json!({"Test": ["CMD-SHELL", "a b"], "Interval": 1_000_000_000, "Retries": 2}),
        ),
        ("ONBUILD RUN <<E\nx\nE", "OnBuild", json!(["RUN <<E\nx\nE"])),
        ("FROM scratch", "WorkingDir", json!("/")),
    ] {
        assert_eq!(
            json!(stage(instructions).config)[field],
            expected,
            "{instructions}"
        );
    }
    assert!(stage("FROM scratch").config.env[0].starts_with("PATH=/usr/local/sbin:"));
}

#[test]
fn directives_count_only_at_the_top() {
    let plan = planned("\u{feff}# escape=`\r\nFROM base\r\nENV A=c:\\d `\r\n B=2\r\n");
    assert_eq!(plan.stages[0].config.env[1..], ["A=c:\\d", "B=2"]);
    for before in ["\n", "# note\n"] {
        let plan = planned(&format!("{before}# escape=`\nFROM base\nENV A=1 \\\n B=2"));
        assert_eq!(plan.stages[0].config.env[1..], ["A=1", "B=2"]);
    }
}

#[test]
fn here_documents_of_run_are_left_to_the_shell() {
    for (instruction, script) in [
        ("RUN <<E\n# a\\b $A\n\nE", "# a\\b $A\n\n"),
        ("RUN <<-E\n\ta\n\tE", "a\n"),
        (
            "RUN cat <<A >a && cat << 'B'\n1\nA\n2\nB",
            "cat <<A >a && cat << 'B'\n1\nA\n2\nB",
        ),
        (
            "RUN echo '<<E' $((1 << 2)) <<<x",
            "echo '<<E' $((1 << 2)) <<<x",
        ),
        ("RUN <<E\n#!/bin/awk -f\nE", "/dev/pipes/script"),
    ] {
        assert_eq!(
            run_with(instruction, &[]).arguments,
            ["/bin/sh", "-c", script]
        );
    }
    assert_eq!(
        stage("RUN <<E\na\nb\nE").steps[0].history,
        "RUN /bin/sh -c a\nb\n"
    );
}

#[test]
fn sources_of_copy_are_expanded() {
    let text = |name: &str, content: &str| Source::Text {
        name: name.to_owned(),
        content: content.to_owned(),
    };
    let both = copy("ARG A=1\nCOPY <<a <<\"b\" /d/\n\\x $A\na\n\\x $A\nb");
    assert_eq!(both.sources, [text("a", "x 1\n"), text("b", "\\x $A\n")]);

    let one_name = copy("ARG F=\"a b\"\nWORKDIR /w\nCOPY $F .");
    let path = Source::Path {
        pattern: "a b".to_owned(),
        unpack: false,
    };
    assert_eq!(one_name.sources, [path]);
    assert_eq!(
        (&*one_name.destination, one_name.into_directory),
        ("/w", true)
    );

    assert!(copy("COPY --link f /d/").link);
    assert!(!copy("COPY --link --chmod=600 f /d/").link);
    let history = &stage("ADD https://me:secret@host/a@b /f").steps[0].history;
    assert_eq!(history, "ADD https://host/a@b /f");
}

#[test]
fn mounts_have_dockers_defaults() {
    let run = run_with(
        "ARG U=7\nWORKDIR /w\nRUN --mount=target=src --mount=type=secret,id=key,uid=$U \
         --mount=type=secret,id=key,env=KEY --mount=type=cache,dst=/c true",
        &[],
    );
    let mounts = run.mounts.iter();
    let targets: Vec<_> = mounts.map(|m| (m.target.as_deref(), m.read_only)).collect();
    let expected = [
        (Some("/w/src"), true),
        (Some("/run/secrets/key"), true),
        (None, true),
        (Some("/c"), false),
    ];
    assert_eq!(targets, expected);
    assert_eq!(
        run.mount_inputs,
        [Some(Input::Context(None)), None, None, None]
    );
    let secret = MountKind::Secret {
        id: "key".to_owned(),
        env: None,
        required: false,
        permissions: Permissions {
            uid: 7,
            gid: 0,
            mode: 0o400,
        },
    };
    assert_eq!(run.mounts[1].kind, secret);
}

#[test]
fn only_needed_stages_are_planned() {
    let text = "FROM base AS a\nENV N=1\nFROM base AS unused\nENV X=${NO:?}\nFROM base AS A\nENV N=2\n\
                FROM a AS b\nCOPY --from=0 x y\nFROM scratch";
    let mut options = options(&[]);
    options.target = Some("B".to_owned());
    let plan = try_plan(text, &options).unwrap();
    let names: Vec<&str> = plan.stages.iter().map(|stage| &*stage.name).collect();
    assert_eq!(names, ["a", "a", "b"]);
    assert_eq!(plan.stages[2].config.env[1], "N=2");
    assert_eq!(last_action(&plan).inputs(), [&Input::Stage(1)]);

    options.contexts.insert("a".to_owned(), None);
    let plan = try_plan(text, &options).unwrap();
    let first = plan.stages[1].steps[0].action.as_ref().unwrap();
    assert_eq!(first.inputs(), [&Input::Context(Some("a".to_owned()))]);
}

#[test]
fn triggers_fire_once() {
    let plan = planned("FROM base AS tools\nFROM triggers");
    assert_eq!(plan.stages[0].name, "tools");
    assert_eq!(plan.stages[1].config.env[1], "FIRED=/bin");
    assert!(plan.stages[1].config.on_build.is_empty());

    let plan = planned("FROM base AS a\nONBUILD RUN x\nFROM a AS b\nFROM b");
    let steps: Vec<usize> = plan.stages.iter().map(|stage| stage.steps.len()).collect();
    assert_eq!(steps, [1, 1, 0]);
    assert_eq!(plan.stages[1].steps[0].text, "ONBUILD RUN x");
}

#[test]
fn likely_mistakes_are_warned_about() {
    let text = "# check=error=true\nFROM base\nARG VERSION\nCOPY --chmod=644 f /n1/n2/";
    let plan = try_plan(text, &options(&[("VERSIONS", "1")])).unwrap();
    assert_eq!(plan.warnings.len(), 3);
    for (warning, expected) in plan.warnings.iter().zip(["lint", "VERSION", "u=rwX"]) {
        assert!(warning.message.contains(expected), "{warning}");
    }
}

#[test]
fn mistakes_name_the_line_and_what_to_write() {
    for (instruction, expected) in [
        ("COPI a b", "did you mean COPY?"),
        ("&& make", "end that with \\"),
        ("COPY a", "as in: COPY package.json /srv/"),
        ("COPY --form=a b c", "no flag --form; use --from,"),
        ("COPY --from a b c", "write --from=VALUE"),
        ("COPY --from=$S a b", "add a stage, FROM $S AS source"),
        (
            "COPY --from=later a b\nFROM x AS later\nFROM first",
            "stage later must be defined before",
        ),
        ("COPY --chmod=rw a b", "such as 0644"),
        ("COPY http://host/a b", "use ADD"),
        ("ADD --checksum=md5:0 http://host/a b", "use sha256:"),
        ("ENV A", "as in: ENV NAME=value"),
        ("ENV A=1 B", "a value for each name"),
        ("EXPOSE http", "such as 80"),
        ("FROM a b", "AS and a name"),
        ("FROM $UNSET", "ARG before the first FROM"),
        ("CMD [1]", "write \"1\""),
        ("SHELL bash -c", "a list in JSON"),
        ("STOPSIGNAL SIGNOPE", "such as SIGTERM"),
        ("HEALTHCHECK curl localhost", "CMD and a command"),
        ("HEALTHCHECK --interval=5 CMD a", "a unit is missing"),
        ("ONBUILD FROM a", "can't follow ONBUILD"),
        ("RUN <<E\nx", "a line with only E"),
        ("RUN --mount=type=cache x", "add target=/PATH"),
        ("RUN --mount=type=tmpfs,dst=/t,id=a x", "has no option id"),
        ("RUN --network=bridge x", "use default, none or host"),
    ] {
        let text = format!("FROM base AS first\n\n{instruction}");
        let error = try_plan(&text, &options(&[])).unwrap_err();
        assert!(error.message.contains(expected), "{instruction}: {error}");
        assert_eq!(error.lines.unwrap().first, 3, "{instruction}");
    }
    for text in ["", "# only a comment", "RUN true"] {
        let error = Dockerfile::parse(text).unwrap_err();
        assert!(error.message.contains("FROM debian:13"), "{error}");
    }
}

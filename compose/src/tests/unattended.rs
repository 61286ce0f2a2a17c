//! Loads files as a follower does, without a person who could read the warnings.

use crate::{Request, Source, load};

#[test]
fn each_variable_needs_a_value() {
    for (setting, is_refused) in [
        ("environment: ['A=${UNSET}']", true),
        ("environment: [UNSET]", true),
        ("command: echo $UNSET", true),
        ("build: {args: [UNSET]}", true),
        ("environment: ['A=${UNSET:-}']", false),
        ("command: echo $$UNSET", false),
    ] {
        let text = format!("services:\n  web:\n    image: web\n    {setting}");
        let mut request = Request {
            stack: "shop".to_owned(),
            files: vec![Source::Stdin(text)],
            directory: "/nonexistent".into(),
            ..Request::default()
        };
        load(&request).expect(setting);

        request.is_unattended = true;
        match load(&request) {
            Ok(_) => assert!(!is_refused, "{setting}"),
            Err(error) => assert!(
                is_refused && error.to_string().contains("have none: UNSET"),
                "{setting}: {error}"
            ),
        }
    }
}

#[test]
fn the_variable_of_another_key_chooses_no_file_of_the_caller() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join(".env"), "DERIVED=${CHOSEN}.env").unwrap();
    let load_with = |text: &str| {
        let request = Request {
            stack: "shop".to_owned(),
            files: vec![Source::Stdin(text.to_owned())],
            directory: directory.path().to_owned(),
            ..Request::default()
        };
        let stored = crate::Stored {
            values: [("CHOSEN".to_owned(), "/other".to_owned())].into(),
            unaccepted: ["CHOSEN".to_owned()].into(),
        };
        load(&crate::with_stored(crate::discover(request).unwrap(), stored).unwrap())
    };

    for text in [
        "include: [$CHOSEN]",
        "secrets: {a: {file: $CHOSEN}}",
        "configs: {a: {environment: $CHOSEN}}",
        "services: {web: {image: web, env_file: [{path: $DERIVED}]}}",
        "services: {web: {image: web, environment: [$CHOSEN]}}",
        "services: {web: {image: web, volumes: ['./$CHOSEN:/data']}}",
        "services: {web: {build: $CHOSEN}}",
        "services: {web: {extends: {file: $CHOSEN, service: a}}}",
    ] {
        let error = load_with(text).unwrap_err().to_string();
        assert!(error.contains("a deploy key has set CHOSEN"), "{error}");
    }
    load_with("services: {web: {image: web, command: $DERIVED, environment: [A=$CHOSEN]}}")
        .unwrap();
}

#[test]
fn stored_variables_are_the_last_lines_of_dot_env() {
    let directory = tempfile::tempdir().unwrap();
    let dot_env = "A=file\nB=file\nC=file\nURL=db://${B}";
    std::fs::write(directory.path().join(".env"), dot_env).unwrap();
    let text = "services: {web: {image: web, env_file: .env, command: '$A $B $C $URL ${D:?}'}}";
    let request = Request {
        files: vec![Source::Stdin(text.to_owned())],
        env: [("A".to_owned(), "shell".to_owned())].into(),
        directory: directory.path().to_owned(),
        ..Request::default()
    };

    let mut request = crate::discover(request).unwrap();
    request.stack = crate::project_name(&request).expect("the name needs no variable");
    let stored = ["A", "B", "D"].map(|name| (name.to_owned(), "server".to_owned()));
    let request = crate::with_stored(
        request,
        crate::Stored {
            values: stored.into(),
            ..crate::Stored::default()
        },
    )
    .unwrap();

    let container = &load(&request).unwrap().stack.services[0].task.container;
    let command = container.command.as_ref().unwrap().words.join(" ");
    assert_eq!(command, "shell server file db://server server");
    assert!(container.env.contains(&"B=server".to_owned()));
}

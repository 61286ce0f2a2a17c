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

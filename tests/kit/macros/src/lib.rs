#![forbid(unsafe_code)]
//! The macros with which tests declare their settings, such as their tier. Use them through
//! `testkit`. tests/README.md lists the settings.
//!
//! A test program can only list names. So each setting becomes an ignored test without a body,
//! whose name the runner reads: `host::names::__setting_tier_quick` applies to all below
//! `host::names`.

use proc_macro::{TokenStream, TokenTree};

/// Declares settings of one test: `#[testkit::settings(tier = quick)]`.
#[proc_macro_attribute]
pub fn settings(arguments: TokenStream, mut test: TokenStream) -> TokenStream {
    let name = test
        .clone()
        .into_iter()
        .skip_while(|token| !matches!(token, TokenTree::Ident(word) if word.to_string() == "fn"))
        .nth(1)
        .expect("this attribute is for a function; a module uses `module_settings!`");

    // A module may have the same name as a function.
    test.extend(parse(&format!("mod {name} {{ {} }}", markers(&arguments))));
    test
}

/// Declares settings of a module and all below it: `testkit::module_settings!(tier = ci);`.
/// The declaration that is nearest to a test wins.
#[proc_macro]
pub fn module_settings(arguments: TokenStream) -> TokenStream {
    parse(&markers(&arguments))
}

fn markers(arguments: &TokenStream) -> String {
    let mut code = String::new();
    for setting in arguments.to_string().split_terminator(',') {
        let (key, value) = setting
            .split_once('=')
            .expect("a setting is written as `key = value`");
        code += &format!(
            "#[test] #[ignore = \"not a test: a setting\"] fn __setting_{}_{}() {{}}",
            key.trim(),
            value.trim()
        );
    }
    code
}

fn parse(code: &str) -> TokenStream {
    code.parse().expect("keys and values are plain words")
}

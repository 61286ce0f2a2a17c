#!/bin/sh
# http 1.5.0, the URI type of hyper: a double quote is accepted in a path, but refused in a query.
#
# The crate accepts `"`, `{` and `}` in paths for clients that put JSON there. In a query, where JSON is far more common, it accepts the braces but not the
# quote. So a hyper server answers 400 to `curl -g 'host/?q={"a":1}'`, while Caddy and nginx pass that on.
#
# Output seen:
expected='/{"a":1}: accepted
/?q={a:1}: accepted
/?q={"a":1}: invalid uri character'
set -eu

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir src
cat >Cargo.toml <<'END'
[package]
name = "finding"
edition = "2024"

[dependencies]
http = "=1.5.0"
END
cat >src/main.rs <<'END'
fn main() {
    for target in [r#"/{"a":1}"#, "/?q={a:1}", r#"/?q={"a":1}"#] {
        match target.parse::<http::Uri>() {
            Ok(_) => println!("{target}: accepted"),
            Err(error) => println!("{target}: {error}"),
        }
    }
}
END
seen=$(cargo run --quiet)
echo "$seen"
[ "$seen" = "$expected" ]

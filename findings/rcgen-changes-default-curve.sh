#!/bin/sh
# rcgen 0.14.10 and 0.14.12: `KeyPair::generate` makes a key on P-256 in the first, and on P-384 in the second.
#
# Cargo takes the two for compatible, so `cargo update` changes the curve of every new certificate, and an authority that
# accepts only P-256 refuses the requests. `KeyPair::generate_for` names the curve.
#
# Output seen:
expected='0.14.10: PKCS_ECDSA_P256_SHA256
0.14.12: PKCS_ECDSA_P384_SHA384'
set -eu

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir src
cat >src/main.rs <<'END'
fn main() {
    println!("{:?}", rcgen::KeyPair::generate().unwrap().algorithm());
}
END
try() {
    cat >Cargo.toml <<END
[package]
name = "finding"
edition = "2024"

[dependencies]
rcgen = { version = "=$1", default-features = false, features = ["crypto", "ring"] }
END
    echo "$1: $(cargo run --quiet)"
}
seen=$(try 0.14.10 && try 0.14.12)
echo "$seen"
[ "$seen" = "$expected" ]

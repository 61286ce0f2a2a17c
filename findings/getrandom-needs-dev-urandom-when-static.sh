#!/bin/sh
# getrandom 0.4.3, the source of rand and tempfile: in a program that is linked statically with glibc, it never uses getrandom(2).
#
# It looks for the function with dlsym(3), which finds nothing in such a program, and then opens /dev/urandom. So it returns an error in a sandbox or an
# empty container that has no /dev. `--cfg getrandom_backend="linux_getrandom"` makes it call the function directly. Needs root, for chroot.
#
# Output seen:
expected='default, with /dev: Ok(())
default, without /dev: Err(Some(2))
linux_getrandom, with /dev: Ok(())
linux_getrandom, without /dev: Ok(())'
set -eu

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir src empty
cat >Cargo.toml <<'END'
[package]
name = "finding"
edition = "2024"

[dependencies]
getrandom = "=0.4.3"
END
cat >src/main.rs <<'END'
fn main() {
    println!("{:?}", getrandom::fill(&mut [0; 16]).map_err(|error| error.raw_os_error()));
}
END
target=$(uname -m)-unknown-linux-gnu
try() {
    RUSTFLAGS="-Ctarget-feature=+crt-static $2" cargo build --quiet --target "$target"
    cp "target/$target/debug/finding" empty/
    echo "$1, with /dev: $(empty/finding)"
    echo "$1, without /dev: $(chroot empty /finding)"
}
seen=$(try default '' && try linux_getrandom '--cfg=getrandom_backend="linux_getrandom"')
echo "$seen"
[ "$seen" = "$expected" ]

//! Finds files that other users of a host can access.

/// A script that prints every path in the data root and the run root that another user can read,
/// write, execute or enter. The roots themselves are created by the test, and open to everybody.
/// Users may test whether a stack has some name, so they can enter that one directory.
pub const OPEN_TO_OTHERS: &str = r#"
for root in "$MINI_DATA_ROOT" "$MINI_RUN_ROOT"; do
    # From within: nobody else gets into the directories above.
    cd "$root"
    find . -mindepth 1 -print0 |
        setpriv --reuid 65534 --regid 65534 --clear-groups xargs -0 -r sh -c '
            for path; do
                if [ "$path" = ./stacks ] && [ ! -r "$path" ] && [ ! -w "$path" ]; then continue; fi
                if [ -r "$path" ] || [ -w "$path" ] || [ -x "$path" ]; then echo "$path"; fi
            done' sh
done
"#;

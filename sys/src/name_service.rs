//! Lookups of hosts, users and groups in a statically linked program.
//!
//! glibc loads the modules that `/etc/nsswitch.conf` names even into a static program, and those of
//! another glibc version can crash it. See nss(5).

/// Restricts this process to the sources that are built into glibc: the files in `/etc`, and DNS.
/// Call it first in `main`. It does nothing in a dynamically linked program.
pub fn use_built_in_sources() {
    unsafe extern "C" {
        fn __nss_configure_lookup(
            database: *const libc::c_char,
            sources: *const libc::c_char,
        ) -> libc::c_int;
    }
    if !cfg!(target_feature = "crt-static") {
        return;
    }
    for (database, sources) in [
        (c"hosts", c"files dns"),
        (c"passwd", c"files"),
        (c"group", c"files"),
    ] {
        // SAFETY: both arguments are C strings that live as long as the program.
        let status = unsafe { __nss_configure_lookup(database.as_ptr(), sources.as_ptr()) };
        debug_assert_eq!(status, 0, "glibc knows {database:?}");
    }
}

//! The names of the chains of which the table has several.

/// The chain that says what a bridge's endpoints may send.
pub(super) fn from(bridge: &str) -> String {
    format!("from-{bridge}")
}

/// The chain that says whom a bridge's endpoints may call.
pub(super) fn to(bridge: &str) -> String {
    format!("to-{bridge}")
}

/// The chain that picks one of `of` backends of a virtual address.
pub(super) fn vip(of: usize) -> String {
    format!("vip-{of}")
}

/// The chain that picks one of `of` backends of a virtual address on the standby side.
pub(super) fn standby_vip(of: usize) -> String {
    format!("standby-vip-{of}")
}

/// The chain that picks one of `of` backends of a published port.
pub(super) fn port(of: usize) -> String {
    format!("port-{of}")
}

//! Signal handlers of the monitor. It ignores signals from terminals, and the container starts with
//! default handlers.

use nix::sys::signal::{
    SaFlags, SigAction, SigHandler, SigSet, SigmaskHow, Signal, sigaction, sigprocmask,
};

/// Signals of terminals and session managers. To stop a container, its init has to get the signal.
const IGNORED: [Signal; 9] = [
    Signal::SIGHUP,
    Signal::SIGINT,
    Signal::SIGQUIT,
    Signal::SIGTERM,
    Signal::SIGUSR1,
    Signal::SIGUSR2,
    Signal::SIGALRM,
    Signal::SIGPIPE,
    Signal::SIGTSTP,
];

extern "C" fn empty_handler(_: libc::c_int) {}

/// Installs empty handlers, because ignored signals would stay ignored in the container and the
/// exit command.
pub(super) fn ignore_terminal_signals() {
    for signal in IGNORED {
        handle(signal, SigHandler::Handler(empty_handler));
    }
}

/// Lets the end of a child interrupt poll(2), but nothing else.
pub(super) fn wake_on_child_exit() {
    handle(Signal::SIGCHLD, SigHandler::Handler(empty_handler));
    let children: SigSet = [Signal::SIGCHLD].into_iter().collect();
    // Blocking a valid signal can't fail.
    let _ = sigprocmask(SigmaskHow::SIG_BLOCK, Some(&children), None);
}

/// Lets SIGTERM end a fork that outlives the container, so that a shutdown doesn't wait for it.
pub(super) fn end_at_shutdown() {
    handle(Signal::SIGTERM, SigHandler::SigDfl);
}

/// Restores the defaults that a program expects.
pub(super) fn restore() {
    for signal in IGNORED.into_iter().chain([Signal::SIGCHLD]) {
        handle(signal, SigHandler::SigDfl);
    }
    let _ = sigprocmask(SigmaskHow::SIG_SETMASK, Some(&SigSet::empty()), None);
}

fn handle(signal: Signal, handler: SigHandler) {
    let action = SigAction::new(handler, SaFlags::SA_RESTART, SigSet::empty());
    // SAFETY: the handler does nothing, which is safe at any moment.
    let _ = unsafe { sigaction(signal, &action) };
}

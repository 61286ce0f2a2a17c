//! Signals of commands that wait for a container or a service.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};

use nix::sys::signal::Signal;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;

/// The signals of a foreground container: those that are passed on to it, and changes of the window
/// size.
const WATCHED: [Signal; 8] = [
    Signal::SIGHUP,
    Signal::SIGINT,
    Signal::SIGQUIT,
    Signal::SIGTERM,
    Signal::SIGUSR1,
    Signal::SIGUSR2,
    Signal::SIGCONT,
    Signal::SIGWINCH,
];

/// The watched signals, caught until this is dropped.
pub struct Signals(sys::signals::Signals);

impl Signals {
    /// Begins to catch the signals.
    pub fn watch() -> io::Result<Signals> {
        let numbers = WATCHED.map(|signal| signal as i32);
        sys::signals::Signals::catch(numbers).map(Signals)
    }

    /// The same signals for async code; to be called where a runtime is.
    pub fn stream(&self) -> io::Result<SignalStream> {
        let reader = self.as_fd().try_clone_to_owned()?;
        Ok(SignalStream(pipe::Receiver::from_owned_fd(reader)?))
    }

    /// The next caught signal, if there is one.
    pub fn take(&mut self) -> Option<Signal> {
        self.0
            .take()
            .and_then(|number| Signal::try_from(number).ok())
    }
}

impl AsFd for Signals {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// The watched signals, one after another, as long as they are watched.
#[derive(Debug)]
pub struct SignalStream(pipe::Receiver);

impl SignalStream {
    /// Waits for the next one. Given up, it loses none.
    pub async fn next(&mut self) -> io::Result<Signal> {
        loop {
            let number = self.0.read_u8().await?;
            if let Ok(signal) = Signal::try_from(i32::from(number)) {
                return Ok(signal);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_are_heard_by_async_code_too() {
        let mut signals = Signals::watch().unwrap();
        nix::sys::signal::raise(Signal::SIGUSR1).unwrap();
        assert_eq!(signals.take(), Some(Signal::SIGUSR1));
        assert_eq!(signals.take(), None);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        runtime.unwrap().block_on(async {
            let mut incoming = signals.stream().unwrap();
            nix::sys::signal::raise(Signal::SIGUSR2).unwrap();
            nix::sys::signal::raise(Signal::SIGWINCH).unwrap();
            assert_eq!(incoming.next().await.unwrap(), Signal::SIGUSR2);
            assert_eq!(incoming.next().await.unwrap(), Signal::SIGWINCH);
        });
    }
}

//! The clocks and the random numbers of the simulation's thread.
//!
//! rustls, ring, h2 and `HashMap` ask the system for them, so no argument could reach all users.
//! Instead, the linker sends these calls here (`build.rs`). Other threads get the real functions.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use libc::{c_int, c_long, c_uint, clockid_t, timespec, uid_t};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

/// All clocks start at this time, in January 2030.
const START: Duration = Duration::from_secs(1_894_000_000);

thread_local! {
    static ELAPSED: Cell<Option<Duration>> = const { Cell::new(None) };
    static RANDOM: RefCell<Option<SmallRng>> = const { RefCell::new(None) };
}

unsafe extern "C" {
    fn __real_clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int;
    fn __real_syscall(number: c_long, ...) -> c_long;
    safe fn __real_geteuid() -> uid_t;
}

/// Simulates the system for this thread, which must not have drawn a random number yet.
pub(crate) fn take_over(seed: u64) {
    RANDOM.set(Some(SmallRng::seed_from_u64(seed)));
    set_elapsed(Duration::ZERO);
}

pub(crate) fn set_elapsed(elapsed: Duration) {
    ELAPSED.set(Some(elapsed));
}

pub(crate) fn elapsed() -> Duration {
    ELAPSED.get().expect("a simulation runs on this thread")
}

#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_clock_gettime(clock: clockid_t, time: *mut timespec) -> c_int {
    let Some(elapsed) = ELAPSED.get() else {
        // SAFETY: These are the caller's arguments for that function.
        return unsafe { __real_clock_gettime(clock, time) };
    };

    let now = START + elapsed;
    let now = timespec {
        tv_sec: now.as_secs().cast_signed(),
        tv_nsec: now.subsec_nanos().into(),
    };
    // SAFETY: The caller of clock_gettime(2) provides room for the result.
    unsafe { time.write(now) };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_getrandom(buffer: *mut u8, length: usize, flags: c_uint) -> c_long {
    RANDOM.with_borrow_mut(|random| {
        let Some(random) = random else {
            // SAFETY: These are the caller's arguments for that system call.
            return unsafe { __real_syscall(libc::SYS_getrandom, buffer, length, flags) };
        };

        for offset in 0..length {
            // SAFETY: The caller of getrandom(2) provides `length` writable bytes.
            unsafe { buffer.add(offset).write(random.random()) };
        }
        length as c_long
    })
}

/// ring makes its system call for random bytes by number.
#[unsafe(no_mangle)]
unsafe extern "C" fn __wrap_syscall(
    number: c_long,
    first: usize,
    second: usize,
    third: usize,
    fourth: usize,
    fifth: usize,
    sixth: usize,
) -> c_long {
    // SAFETY: Linux on x86-64 and ARM64 passes variadic integers like fixed ones, so these are the
    // caller's arguments. The kernel ignores those that a call doesn't have.
    unsafe {
        if number == libc::SYS_getrandom {
            __wrap_getrandom(first as *mut u8, second, third as c_uint)
        } else {
            __real_syscall(number, first, second, third, fourth, fifth, sixth)
        }
    }
}

/// The engine only opens for root, although its store needs no privileges for our empty images.
#[unsafe(no_mangle)]
extern "C" fn __wrap_geteuid() -> uid_t {
    if ELAPSED.get().is_some() {
        0
    } else {
        __real_geteuid()
    }
}

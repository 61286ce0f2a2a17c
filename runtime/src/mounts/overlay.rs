//! Sets the layers of an overlay, of which there may be many.

use std::os::fd::{AsRawFd, OwnedFd};
use std::path::Path;

use nix::errno::Errno;

use super::filesystem::terminated;
use super::open_path;
use crate::error::{Error, ErrorKind, Result};
use crate::sys::mount::Context;

/// fsconfig(2) takes values up to this length, without the terminating zero.
const MAX_VALUE: usize = 255;
/// The first kernel with `lowerdir+`. Kernels before 6.5 do not report unknown options when they
/// are set.
const LOWERDIR_PLUS: (u32, u32) = (6, 7);

/// Layers that are named by their descriptors. The file system has to be created in the working
/// directory [`DESCRIPTORS`].
#[derive(Debug)]
pub(super) struct NumberedLayers(
    #[expect(dead_code, reason = "held open, never used")] Vec<OwnedFd>,
);

/// The directory whose entries are this process's descriptors.
pub(super) const DESCRIPTORS: &str = "/proc/self/fd";

/// Sets `lowerdir`. With many layers, it is too long for one value, so each layer is added
/// separately. Older kernels get a list of descriptors, `7:8:9`, which is short enough for at least
/// 60 layers.
pub(super) fn set_layers(context: &Context, lowerdir: &str) -> Result<Option<NumberedLayers>> {
    let layers = split(lowerdir);
    if release().is_none_or(|release| release >= LOWERDIR_PLUS) {
        for layer in &layers {
            context
                .string(c"lowerdir+", &terminated(layer)?)
                .map_err(|errno| refused(context, &format!("layer {layer}"), errno))?;
        }
        return Ok(None);
    }
    let descriptors = layers
        .iter()
        .map(|layer| open_path(Path::new(layer)))
        .collect::<Result<Vec<_>>>()?;
    let numbers = numbers(&descriptors);
    if numbers.len() > MAX_VALUE {
        return Err(Error::new(
            ErrorKind::Unsupported,
            format!(
                "an overlay of {} layers needs Linux {}.{} or newer",
                layers.len(),
                LOWERDIR_PLUS.0,
                LOWERDIR_PLUS.1
            ),
        ));
    }
    context
        .string(c"lowerdir", &terminated(&numbers)?)
        .map_err(|errno| refused(context, "lowerdir", errno))?;
    Ok(Some(NumberedLayers(descriptors)))
}

fn refused(context: &Context, what: &str, errno: Errno) -> Error {
    let said = context
        .last_message()
        .map(|said| format!(" ({said})"))
        .unwrap_or_default();
    Error::sys("set overlay", format!("{what}{said}"))(errno)
}

fn numbers(descriptors: &[OwnedFd]) -> String {
    let numbers: Vec<String> = descriptors
        .iter()
        .map(|descriptor| descriptor.as_raw_fd().to_string())
        .collect();
    numbers.join(":")
}

/// Version and patch level of the running kernel.
fn release() -> Option<(u32, u32)> {
    let name = nix::sys::utsname::uname().ok()?;
    version(name.release().to_str()?)
}

fn version(release: &str) -> Option<(u32, u32)> {
    let mut numbers = release
        .split(|letter: char| !letter.is_ascii_digit())
        .map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

/// Splits the value of `lowerdir` at its colons. A backslash escapes a colon.
pub(super) fn split(value: &str) -> Vec<String> {
    let mut layers = vec![String::new()];
    let mut escaped = false;
    for letter in value.chars() {
        match letter {
            '\\' if !escaped => {
                escaped = true;
                continue;
            }
            ':' if !escaped => layers.push(String::new()),
            _ => {
                if let Some(last) = layers.last_mut() {
                    last.push(letter);
                }
            }
        }
        escaped = false;
    }
    layers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn layers() {
        let check = |value: &str, expected: &[&str]| assert_eq!(split(value), expected, "{value}");
        check("/a", &["/a"]);
        check("/a:/b:/c", &["/a", "/b", "/c"]);
        check("/a\\:b:/c\\\\d", &["/a:b", "/c\\d"]);
    }

    #[test]
    fn releases() {
        let check = |release: &str, expected| assert_eq!(version(release), expected, "{release}");
        check("6.1.0-56-cloud-amd64", Some((6, 1)));
        check("6.12", Some((6, 12)));
        check("5.15.0-rc1", Some((5, 15)));
        check("linux", None);
    }
}

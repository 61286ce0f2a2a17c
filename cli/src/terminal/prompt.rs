//! Questions that a person answers at a terminal.

use std::io::{self, BufRead, IsTerminal, stdin};

use console::print_stderr;
use console::raw::RawMode;

use crate::failure::Failure;

/// The exit code of a command that Ctrl-C has ended.
const INTERRUPTED: i32 = 128 + libc::SIGINT;

/// Asks for a line.
pub(crate) fn line(question: &str) -> Result<String, Failure> {
    print_stderr(question);
    let mut line = String::new();
    stdin().lock().read_line(&mut line)?;
    Ok(line.trim().to_owned())
}

/// Asks for a line that the terminal doesn't show. If standard input is not a terminal, its first
/// line is the answer.
pub(crate) fn hidden(question: &str) -> Result<String, Failure> {
    if !stdin().is_terminal() {
        let mut line = String::new();
        stdin().lock().read_line(&mut line)?;
        return Ok(line.trim_end_matches(['\r', '\n']).to_owned());
    }
    // Raw mode first, so that typed characters are never shown. Ctrl-C arrives as a byte, and the
    // terminal is always restored.
    let raw = RawMode::enter()?;
    print_stderr(question);
    let typed = type_line(stdin().lock());
    drop(raw);
    print_stderr("\n");
    typed?.ok_or_else(|| Failure::silent(INTERRUPTED))
}

/// Reads a line as a terminal's own line discipline would; `None` after Ctrl-C.
fn type_line(input: impl BufRead) -> io::Result<Option<String>> {
    const CTRL_C: u8 = 3;
    const CTRL_D: u8 = 4;
    const CTRL_U: u8 = 21;
    const BACKSPACE: [u8; 2] = [8, 127];
    let mut line = Vec::new();
    for byte in input.bytes() {
        match byte? {
            b'\r' | b'\n' | CTRL_D => break,
            CTRL_C => return Ok(None),
            CTRL_U => line.clear(),
            byte if BACKSPACE.contains(&byte) => {
                // The bytes that follow the first one of a character begin with 10.
                while line
                    .pop()
                    .is_some_and(|byte| byte & 0b1100_0000 == 0b1000_0000)
                {}
            }
            byte => line.push(byte),
        }
    }
    String::from_utf8(line)
        .map(Some)
        .map_err(|_| io::Error::new(io::ErrorKind::InvalidData, "the input is not valid UTF-8"))
}

#[cfg(test)]
mod tests {
    use super::type_line;

    #[test]
    fn a_hidden_line_can_be_corrected() {
        fn check(typed: &str, expected: Option<&str>) {
            let line = type_line(typed.as_bytes()).unwrap();
            assert_eq!(line.as_deref(), expected, "{typed:?}");
        }
        check("secret\rmore", Some("secret"));
        check("sekr\x7f\x7fcret\n", Some("secret"));
        check("é\x7fe\r", Some("e"));
        check("\x7f\x7fa\r", Some("a"));
        check("wrong\x15right\r", Some("right"));
        check("half\x03", None);
        check("", Some(""));
    }
}

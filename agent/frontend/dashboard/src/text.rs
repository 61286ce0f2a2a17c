//! Makes text from containers and nodes safe to show. Pure.

pub(crate) use console::text::MAX_CHARS;
pub use console::text::printable;

/// Replaces each text by its [`printable`] form.
pub(crate) fn make_printable<'a>(texts: impl IntoIterator<Item = &'a mut String>) {
    for text in texts {
        *text = printable(text);
    }
}

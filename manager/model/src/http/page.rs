//! What is remembered of the front page of a site, and when one answer is worse than another.
//!
//! The content itself is not compared: it differs between two good answers of most applications.

use serde::{Deserialize, Serialize};

/// As in "Setup Configuration File", which WordPress shows without its settings.
const MAX_INSTALLER_WORDS: usize = 3;

/// The last answer to a GET for the front page, after the redirects within the site.
#[derive(Clone, Copy, PartialEq, Eq, Hash, prost::Message, Serialize, Deserialize)]
pub struct Page {
    /// The HTTP status.
    #[prost(uint32, tag = "1")]
    pub status: u32,
    /// The kind of its body.
    #[prost(enumeration = "PageBody", tag = "2")]
    pub body: i32,
    /// Whether its title is that of an installer, or the redirects have led to a path of one.
    #[prost(bool, tag = "3")]
    pub is_installer: bool,
    /// Whether the redirects came to no end.
    #[prost(bool, tag = "4")]
    pub is_loop: bool,
}

/// The kind of a page's body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, prost::Enumeration)]
#[repr(i32)]
pub enum PageBody {
    /// It was not read to its end, because it is long or slow.
    Unknown = 0,
    /// It has nothing but white space.
    Empty = 1,
    /// It has content, but no `</html>`.
    Text = 2,
    /// It contains `</html>`.
    Html = 3,
}

/// The way in which a page is worse than an earlier one. The text continues "the front page …".
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Shortfall {
    /// Its redirects come to no end.
    #[error("redirects in a loop")]
    Loop,
    /// It has an error status.
    #[error("answers with status {now} instead of {before}")]
    Status {
        /// The status that it had.
        before: u32,
        /// The status that it has.
        now: u32,
    },
    /// Its body is gone.
    #[error("is empty")]
    Empty,
    /// Its `</html>` is gone, as in a waiting page, or after an error in the middle of the page.
    #[error("is not a complete HTML page")]
    Incomplete,
    /// It has become an installer, which any visitor could complete.
    #[error("shows an installer")]
    Installer,
}

impl Page {
    /// Stands for a probe that has got no answer.
    pub const NO_ANSWER: Page = Page {
        status: 0,
        body: PageBody::Unknown as i32,
        is_installer: false,
        is_loop: false,
    };

    /// Describes an answer. `is_whole` says whether `body` is all of its body.
    pub fn of(status: u16, body: &[u8], is_whole: bool) -> Page {
        let text = String::from_utf8_lossy(body).to_ascii_lowercase();
        let kind = if text.contains("</html>") {
            PageBody::Html
        } else if !is_whole {
            PageBody::Unknown
        } else if text.trim().is_empty() {
            PageBody::Empty
        } else {
            PageBody::Text
        };

        Page {
            status: status.into(),
            body: kind.into(),
            is_installer: title(&text).is_some_and(names_installer),
            is_loop: false,
        }
    }

    /// Whether it is bad whatever the site had before. A status below 500 is not, because the page
    /// may need a login.
    pub fn is_error(self) -> bool {
        self.status == 0 || self.status >= 500 || self.is_loop
    }

    /// Whether it is bad for the path that `probe-path` names, which must need no login.
    pub fn fails_as_probe_path(self) -> bool {
        self.is_error() || self.status >= 400
    }

    /// Whether there was no answer, or a status that says the same.
    pub fn is_unavailable(self) -> bool {
        matches!(self.status, 0 | 502..=504)
    }

    /// Whether visitors have gained something since the page `before`, and lost nothing.
    pub fn is_better_than(self, before: Page) -> bool {
        if self.is_error() || self.shortfall(before).is_some() {
            return false;
        }

        let has_more = !before.is_success() || self.body() > before.body();
        self.is_success() && (has_more || (before.is_installer && !self.is_installer))
    }

    fn is_success(self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Returns how this page is worse than the one `before`, if it is. A login that is new is not
    /// worse, and neither is a redirect to another site.
    pub fn shortfall(self, before: Page) -> Option<Shortfall> {
        if self.is_loop && !before.is_loop {
            return Some(Shortfall::Loop);
        }
        if self.is_installer && !before.is_installer {
            return Some(Shortfall::Installer);
        }

        if !before.is_success() {
            return None;
        }
        match (self.status, before.body(), self.body()) {
            (300..400 | 401 | 403, ..) => None,
            (400.., ..) => Some(Shortfall::Status {
                before: before.status,
                now: self.status,
            }),
            (_, PageBody::Text | PageBody::Html, PageBody::Empty) => Some(Shortfall::Empty),
            (_, PageBody::Html, PageBody::Text) => Some(Shortfall::Incomplete),
            _ => None,
        }
    }
}

/// Whether a title in lower case is that of an installer. Those are short, unlike the title of an
/// article about an installation.
fn names_installer(title: &str) -> bool {
    let mut parts = title.split(['-', '|', ':', '&', ';', '·', '–', '—', '›', '»']);
    parts.any(|part| {
        let words = part.split_whitespace();
        words.clone().count() <= MAX_INSTALLER_WORDS && words.clone().any(is_installer_word)
    })
}

/// Whether a word in lower case, from a title or a path, stands for an installer.
pub fn is_installer_word(word: &str) -> bool {
    matches!(word, "install" | "installer" | "installation" | "setup")
}

/// Returns the content of the first `title` element of a page in lower case.
fn title(html: &str) -> Option<&str> {
    let (_, tag) = html.split_once("<title")?;
    let (_, content) = tag.split_once('>')?;
    Some(content.split_once("</title")?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHOP: &str = "<HTML><title>Shop</title><p>How to install it</p></HTML>";

    #[test]
    fn a_page_is_worse_only_if_visitors_have_lost_something() {
        let page = |status, body: &str| Page::of(status, body.as_bytes(), true);
        let good = page(200, SHOP);
        let installer = page(200, "<title lang=en>Installation - Gitea</title></html>");
        let not_found = Shortfall::Status {
            before: 200,
            now: 404,
        };
        let endless = Page {
            is_loop: true,
            ..page(302, "")
        };

        for (before, now, expected) in [
            (good, page(200, "<title>Sale</title></html>"), None),
            (
                good,
                page(200, "<title>How to install Linux</title></html>"),
                None,
            ),
            (good, page(404, SHOP), Some(not_found)),
            (good, page(200, "\n"), Some(Shortfall::Empty)),
            (good, page(200, "starting up"), Some(Shortfall::Incomplete)),
            (good, installer, Some(Shortfall::Installer)),
            (good, endless, Some(Shortfall::Loop)),
            (good, page(401, ""), None),
            (good, page(302, ""), None),
            (good, Page::of(200, b"<html>", false), None),
            (page(200, "ok"), page(200, "{}"), None),
            (page(404, SHOP), page(404, ""), None),
            (installer, installer, None),
            (installer, good, None),
        ] {
            assert_eq!(now.shortfall(before), expected, "{before:?} to {now:?}");
        }
    }
}

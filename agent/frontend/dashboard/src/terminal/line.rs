//! A line of styled text that can lead somewhere.

use std::fmt;
use std::io::{self, Write};

use crate::{Action, Subject};
use crossterm::style::{Attribute, Color, ContentStyle, Stylize};
use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// The effect of Enter on a line.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Target {
    Open(Subject),
    Act(Action),
    Logs,
    Shell,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Line {
    spans: Vec<(String, ContentStyle)>,
    pub(super) target: Option<Target>,
}

/// Lines from top to bottom. A screen has one or more side by side.
pub(super) type Column = Vec<Line>;

impl Line {
    pub(super) fn new(text: impl Into<String>) -> Line {
        Line::default().then(text, ContentStyle::new())
    }

    pub(super) fn bold(text: impl Into<String>) -> Line {
        Line::default().then(text, ContentStyle::new().bold())
    }

    pub(super) fn coloured(text: impl Into<String>, colour: Color) -> Line {
        Line::default().then(text, ContentStyle::new().with(colour))
    }

    fn then(mut self, text: impl Into<String>, style: ContentStyle) -> Line {
        self.spans.push((text.into(), style));
        self
    }

    /// Appends the text of another line.
    pub(super) fn and(mut self, other: Line) -> Line {
        self.spans.extend(other.spans);
        self
    }

    pub(super) fn leading_to(mut self, target: Target) -> Line {
        self.target = Some(target);
        self
    }

    pub(super) fn width(&self) -> usize {
        self.spans.iter().map(|(text, _)| text.width()).sum()
    }

    /// Reverses it, and marks it for those who don't see that.
    pub(super) fn selected(mut self) -> Line {
        for (_, style) in &mut self.spans {
            style.attributes.set(Attribute::Reverse);
        }
        Line::new(">").and(self)
    }

    /// Exactly this wide: cut with an ellipsis, or filled with spaces.
    pub(super) fn fitted(self, width: usize) -> Line {
        let target = self.target.clone();
        let mut line = if self.width() > width && width > 0 {
            self.split(width - 1).0.and(Line::new("…"))
        } else {
            self.split(width).0
        };
        line.target = target;
        let padding = " ".repeat(width - line.width().min(width));
        line.and(Line::new(padding))
    }

    /// Breaks it into lines of at most this width, after spaces where possible. Only the first
    /// keeps the target.
    pub(super) fn wrapped(mut self, width: usize) -> Vec<Line> {
        let mut lines = Vec::new();
        let mut target = self.target.take();
        let width = width.max(2);
        while self.width() > width {
            let head = self.clone().split(width).0.to_string();
            let after_space = head.rfind(' ').map(|at| head[..=at].width());
            let (mut line, rest) = self.split(
                after_space
                    .filter(|position| *position > width / 2)
                    .unwrap_or(width),
            );
            line.target = target.take();
            lines.push(line);
            self = rest;
        }
        self.target = target;
        lines.push(self);
        lines
    }

    fn split(self, width: usize) -> (Line, Line) {
        let mut head = Line::default();
        let mut rest = Line::default();
        let mut used = 0;
        for (mut text, style) in self.spans {
            let end = text.char_indices().find(|(_, character)| {
                used += character.width().unwrap_or(0);
                used > width
            });
            let tail = text.split_off(end.map_or(text.len(), |(at, _)| at));
            head.spans
                .extend((!text.is_empty()).then_some((text, style)));
            rest.spans
                .extend((!tail.is_empty()).then_some((tail, style)));
        }
        (head, rest)
    }

    /// With escape sequences for its styles.
    pub(super) fn write(&self, out: &mut impl Write) -> io::Result<()> {
        self.spans
            .iter()
            .try_for_each(|(text, style)| write!(out, "{}", style.apply(text)))
    }
}

/// The text alone.
impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.spans
            .iter()
            .try_for_each(|(text, _)| f.write_str(text))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_cut_and_wrapped_by_their_width_on_screen() {
        let line = Line::bold("ab ").and(Line::new("日本語 c"));
        let fitted = [0, 1, 5, 6, 12].map(|width| line.clone().fitted(width).to_string());
        assert_eq!(fitted, ["", "…", "ab … ", "ab 日…", "ab 日本語 c "]);
        let wrapped: Vec<String> = line.wrapped(5).iter().map(Line::to_string).collect();
        assert_eq!(wrapped, ["ab ", "日本", "語 c"]);
    }
}

//! The dashboard, as people use it: the page in Chromium (the steps are in the `.js` files), and
//! the terminal in tmux.

mod page;
mod terminal;

testkit::module_settings!(tier = release, speed = slow, load = medium);

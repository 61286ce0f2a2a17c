//! End-to-end tests of networks across hosts, published ports, and updates while clients send
//! requests.

mod continents;
mod distances;
mod faults;
mod hosts;
mod http;
mod https;
mod ipv6;
mod nat;
mod paths;
mod ports;
mod reach;
mod replace;
mod waiting;

// Clients send requests all the time: two such tests at once would slow each other down.
testkit::module_settings!(tier = release, speed = slow, load = heavy);

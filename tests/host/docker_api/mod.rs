//! The Docker Engine API of one host, with Docker's own clients and with raw HTTP.

mod access;
mod images;
mod protocol;
mod resources;

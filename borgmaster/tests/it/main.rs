//! Tests of the daemon as a process, which users start, kill and ask.

#![allow(clippy::unwrap_used, clippy::wildcard_enum_match_arm, reason = "tests")]
#![cfg_attr(not(feature = "rocksdb"), allow(dead_code, reason = "helpers of the tests of RocksDB"))]

mod address;
mod client;
mod cluster;
#[cfg(feature = "rocksdb")]
mod damage;
#[cfg(feature = "rocksdb")]
mod disagreement;
mod files;
mod fits;
mod full_disk;
mod machines;
#[path = "../../store/tests/mount/mod.rs"]
mod mount;
mod nonsense;
mod raw;
#[cfg(feature = "rocksdb")]
mod released;
mod replicas;
mod start;
#[cfg(feature = "rocksdb")]
mod stores;
mod watch;

//! Tests of a replica through its public interface.

mod engine;
mod history;

//! Tests of the master's core with fake borglets, and a log that commits at once.

mod life;
mod local;
mod moves;
mod outside;
mod releases;
mod scaling;
mod services;

//! Tests of the master's core with fake borglets, and a log that commits at once.
#![cfg(test)]

mod batch;
mod learning;
mod life;
mod local;
mod migration;
mod moves;
mod outside;
mod queue;
mod releases;
mod scaling;
mod services;
mod sharing;

//! Tests of the master's core with fake borglets, and a log that commits at once.
#![cfg(test)]

mod batch;
mod broken_machines;
mod cell_limits;
mod faults;
mod learning;
mod least_loss;
mod life;
mod local;
mod long_work;
mod migration;
mod moves;
mod outside;
mod queue;
mod quota;
mod releases;
mod returns;
mod scaling;
mod scripts;
mod search;
mod services;
mod sharing;
mod starts;
mod time_limits;

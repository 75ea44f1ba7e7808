//! `loadgen`, the source of load for a master, over the same gRPC as real borglets and clients.
//!
//! - `fleet`: fake machines without containers, as many as needed in one process.
//! - `borglets`: serves them over gRPC and registers them with a master (`loadgen borglets`).
//! - `clients`: asks for changes as fast as they are answered, and measures (`loadgen clients`).
//! - `flood`: keeps thousands of calls of one user open, and counts their outcomes (`loadgen flood`).
//! - `measure`: starts three replicas and borglets as processes, runs one experiment after the
//!   other, and prints each figure with the bar that it has to meet (`loadgen measure`).

mod borglets;
mod clients;
mod fleet;
mod flood;
mod measure;

use std::process::ExitCode;

use anyhow::Context;
use clap::{Parser, Subcommand};

/// The same allocator as the master's: what this program spends is missing on the cores that they share.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Nice value of fake borglets. Real ones have machines of their own, so these leave the cores that
/// they share with a master to the master.
const NICE_OF_BORGLETS: i32 = 10;

#[derive(Debug, Parser)]
#[command(version, about = "Fake borglets and measuring clients for a master")]
struct Args {
    #[command(subcommand)]
    what: What,
}

#[derive(Debug, Subcommand)]
enum What {
    /// Serve fake machines, and register them with a master
    Borglets(borglets::Args),
    /// Send changes back to back, and measure throughput and latency
    Clients(clients::Args),
    /// Send thousands of concurrent calls as one user, and count the outcomes
    Flood(flood::Args),
    /// Start a cell of real processes, measure it, and print a table
    Measure(measure::Args),
}

const LAYOUT: terminal::Layout = terminal::Layout {
    examples: &[
        "loadgen borglets --count 5 --listen 127.0.0.1:7300 --master 127.0.0.1:7100",
        "loadgen clients --masters 127.0.0.1:7100 --clients 8 --seconds 10",
        "loadgen flood --master 127.0.0.1:7100 --calls 100 --seconds 10",
        "loadgen measure web --rounds 4",
    ],
    ..terminal::Layout::PLAIN
};

fn main() -> ExitCode {
    match run(terminal::parse::<Args>(&LAYOUT).what) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            #[allow(clippy::print_stderr, reason = "what a person at a terminal reads")]
            {
                eprintln!("loadgen: {error:#}");
            }
            if error.is::<borglets::BadInput>() { ExitCode::from(2) } else { ExitCode::FAILURE }
        }
    }
}

fn run(what: What) -> anyhow::Result<()> {
    if let What::Borglets(_) = what {
        // Threads that are started later inherit the nice value.
        rustix::process::setpriority_process(None, NICE_OF_BORGLETS)?;
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    runtime.context("cannot start threads")?.block_on(async {
        match what {
            What::Borglets(args) => borglets::run(args).await,
            What::Clients(args) => clients::run(args).await,
            What::Flood(args) => flood::run(args).await,
            What::Measure(args) => measure::run(args).await,
        }
    })
}

/// Prints a line. Fake borglets go on serving when nobody reads their output any more.
fn say(line: &str) {
    terminal::say("loadgen", line);
}

//! `dev up --web`: the ports of a local cell's web pages and metrics.

use std::path::Path;

use rustix::process::{Pid, Signal};
use tokio::time::{Instant, sleep};

use super::{AGAIN, END_MAX, Local, free_addresses, program, signal_all};
use crate::failure::Failure;

impl Local {
    pub(super) fn choose_web_addresses(
        &mut self,
        port: u16,
        masters: usize,
        borglets: usize,
    ) -> Result<(), Failure> {
        self.web = free_addresses(port.saturating_add(10), masters)?;
        self.metrics = free_addresses(port.saturating_add(120), borglets)?;
        Ok(())
    }

    /// Returns the options for `--web` of the process at a position: masters come first, then borglets.
    pub(super) fn web_options(&self, at: usize) -> Vec<String> {
        let web = self.web.iter().map(|address| ("--web", address));
        let found = web.chain(self.metrics.iter().map(|address| ("--metrics", address))).nth(at);
        found.map_or_else(Vec::new, |(option, address)| vec![option.to_owned(), address.clone()])
    }

    /// Gives the masters and borglets of an existing cell the options of `--web`, and ends them for their restart.
    pub(super) async fn add_web(&mut self, folder: &Path) -> Result<(), Failure> {
        let port = self.masters.first().and_then(|it| it.rsplit_once(':')?.1.parse().ok());
        let port = port.ok_or_else(|| Failure::Failed("dev.json names no master".to_owned()))?;
        self.choose_web_addresses(port, self.masters.len(), self.borglets.len())?;
        let programs = [program("borgmaster")?, program("borglet")?];
        for at in 0..self.processes.len() {
            let options = self.web_options(at);
            let process = &mut self.processes[at];
            if options.is_empty() {
                continue;
            }
            let give_up = Instant::now() + END_MAX;
            if process.is_alive(folder) {
                signal_all(Pid::from_raw(process.pid).into_iter().collect(), Signal::TERM);
                while process.is_there() {
                    if Instant::now() >= give_up {
                        return Err(Failure::Failed(format!("{} does not end", process.name)));
                    }
                    sleep(AGAIN).await;
                }
            }
            // The program that it was started with may be older than these options.
            let program = programs[usize::from(at >= self.masters.len())].to_string_lossy();
            process.command.splice(..process.command.len().min(1), [program.into_owned()]);
            process.command.extend(options);
        }
        Ok(())
    }
}

//! Options that every command has, and how their values are read.

use std::time::Duration;

use clap::Args;
use client::Config;
pub(crate) use client::address;
use proto::status::Consistency;

use crate::command::dev;
use crate::failure::Failure;
use crate::login;

/// Address of a master that runs with its default `--listen`.
const USUAL_CELL: &str = "127.0.0.1:7100";

/// Time without reaching any replica after which the program gives up: long enough for a replica to
/// restart.
pub(crate) const UNREACHABLE_MAX: Duration = Duration::from_secs(2);

/// Options of every command.
#[derive(Args, Debug)]
#[command(next_help_heading = "For every command")]
pub(crate) struct Options {
    /// Addresses of master replicas (one reachable replica is enough)
    ///
    /// The default is the local cell from `borgcfg dev up`, then the cell from `borgcfg login`, and otherwise
    /// 127.0.0.1:7100.
    #[arg(
        long,
        global = true,
        env = "BORGCFG_CELL",
        hide_env_values = true,
        value_name = "HOST:PORT,…",
        value_delimiter = ',',
        value_parser = address
    )]
    cell: Option<Vec<String>>,
    /// User to act as
    ///
    /// If the cell requires authentication, only root, the cell's own user and administrators can act as another user.
    /// The default is the user from `borgcfg login`, or else $USER.
    #[arg(long, global = true, value_name = "NAME")]
    user: Option<String>,
    /// The user's name on this machine
    #[arg(skip = callers::system_user())]
    system_user: Option<String>,
    /// Maximum time to wait for an answer, such as 500ms or 2m
    #[arg(
        long,
        global = true,
        value_name = "DURATION",
        default_value = "30s",
        value_parser = duration
    )]
    timeout: Duration,
    /// Accept an answer that may be out of date
    ///
    /// Any replica then answers immediately from its own copy of the cell's state.
    #[arg(long, global = true)]
    stale: bool,
    /// Print JSON
    #[arg(long, global = true)]
    pub json: bool,
}

impl Options {
    /// Uses the login to the cell from now on, if there is one.
    pub(crate) fn choose_login(&self) -> Result<(), Failure> {
        login::choose(self.cell.clone().or_else(dev::masters).as_deref())?;
        Ok(())
    }

    /// Returns which replicas a client asks, and how.
    pub(crate) fn config(&self) -> Config {
        let consistency = if self.stale { Consistency::Stale } else { Consistency::Linearizable };
        // An address that is given twice is asked only once.
        let mut cell: Vec<String> = Vec::new();
        let said = self.cell.clone().or_else(dev::masters).or_else(login::masters);
        for address in said.unwrap_or_else(|| vec![USUAL_CELL.to_owned()]) {
            if !cell.contains(&address) {
                cell.push(address);
            }
        }
        Config {
            cell,
            consistency,
            timeout: self.timeout,
            unreachable_max: UNREACHABLE_MAX,
            connector: login::connector(),
        }
    }

    /// Returns how to ask with the credential of the batch script that has started this program. `None` outside of a script, and
    /// if the user has chosen a cell, a login or a name, which may give other rights.
    pub(crate) fn script_config(&self) -> Option<Config> {
        let socket = std::env::var_os(borglet_script::CELL_SOCKET_VARIABLE)?;
        let has_chosen = self.cell.is_some() || self.user.is_some() || login::user().is_some();
        (!has_chosen).then(|| Config {
            timeout: self.timeout,
            ..borglet_script::client_config(socket.as_ref())
        })
    }

    /// Returns the maximum time to wait for an answer.
    pub(crate) const fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Returns the user in whose name the cell is changed.
    pub(crate) fn user(&self) -> Result<&str, Failure> {
        // The cell may know the user by another name than this machine does.
        let known = self.user.as_deref().or(login::user()).or(self.system_user.as_deref());
        let user = known.ok_or_else(|| {
            let problem = "you have neither $USER nor an account here, so give --user NAME (a new cell knows `admin`)";
            Failure::BadInput(problem.to_owned())
        })?;
        cell::spec::check_name("--user", user)
            .map_err(|error| Failure::BadInput(error.to_string()))?;
        Ok(user)
    }
}

/// Parses the name of a user.
pub(crate) fn user(text: &str) -> Result<String, String> {
    cell::spec::check_name("user", text).map_err(|error| error.problem)?;
    Ok(text.to_owned())
}

/// Parses a duration longer than zero: `500ms`, `30s`, `2m`.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    let with_days =
        |_| text.parse::<jiff::Span>()?.to_duration(jiff::SpanRelativeTo::days_are_24_hours());
    let parsed: jiff::SignedDuration = text
        .parse()
        .or_else(with_days)
        .map_err(|_| "expected a duration, such as 500ms, 30s or 2m".to_owned())?;
    match Duration::try_from(parsed) {
        Ok(duration) if !duration.is_zero() => Ok(duration),
        Ok(_) | Err(_) => Err("the duration has to be longer than zero".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_and_durations_are_checked() {
        for good in ["127.0.0.1:7100", "[::1]:1", "host.example:65535"] {
            assert_eq!(address(good).as_deref(), Ok(good));
        }
        for bad in ["", "host", ":1", "host:0", "host:65536", "a b:1", "http://a:1"] {
            address(bad).unwrap_err();
        }
        assert_eq!(duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(duration("2m"), Ok(Duration::from_secs(120)));
        for bad in ["", "5", "-1s", "0s", "soon"] {
            duration(bad).unwrap_err();
        }
    }
}

//! `web`: opens the cell's web page, logged in; or prints a token for Prometheus.

use std::io::IsTerminal as _;
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};

use clap::Args;
use client::{Client, Error, Repeat, Trouble};
use proto::web::{WebLogin, WebLoginQuery};
use proto::wire;
use serde_json::json;

use crate::failure::Failure;
use crate::options::Options;
use crate::output::{answer, note};

#[derive(Args, Debug)]
pub(crate) struct WebArgs {
    /// Print the link without opening a browser (implied by --json)
    #[arg(long)]
    no_browser: bool,
    /// Print a bearer token for Prometheus instead of opening the page
    ///
    /// The token can only read metrics. It is valid until your key is revoked.
    #[arg(long, conflicts_with = "no_browser")]
    metrics_token: bool,
}

pub(crate) async fn run(
    args: &WebArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    let query = WebLoginQuery { user: options.user()?.to_owned(), for_metrics: args.metrics_token };
    let credential = ask(client, query.try_into()?, options.config().cell.len()).await?;
    let key = if args.metrics_token { "token" } else { "url" };
    answer(options.json, &json!({ key: credential }), |_| credential.clone())?;
    if args.metrics_token || args.no_browser || options.json {
        return Ok(());
    }
    if let Err(why) = open(&credential) {
        note(&format!("{why}: open the link yourself, within ten minutes; it works once"));
    }
    Ok(())
}

/// Asks one replica after the other, because not all need to serve the page.
async fn ask(
    client: &mut Client,
    message: wire::WebLoginRequest,
    mut replica_count: usize,
) -> Result<String, Error> {
    loop {
        let login = client.ask(Repeat::Freely, |mut service| {
            let message = message.clone();
            async move {
                WebLogin::try_from(service.web_login(message).await?.into_inner())
                    .map_err(Trouble::Malformed)
            }
        });
        replica_count -= 1;
        match login.await {
            Err(Error::Failed(_) | Error::Refused(_)) if replica_count > 0 => {
                client.switch_replica()
            }
            login => return login.map(|it| it.credential),
        }
    }
}

/// Starts the program of `$BROWSER`, or the desktop's.
fn open(url: &str) -> Result<(), String> {
    // The text is the master's, and becomes an argument.
    if !url.starts_with("http://") && !url.starts_with("https://") {
        return Err("that is no web address".to_owned());
    }
    let variable = |name| std::env::var(name).ok().filter(|it| !it.trim().is_empty());
    let has_display = variable("DISPLAY").or_else(|| variable("WAYLAND_DISPLAY")).is_some();
    let browser = match variable("BROWSER") {
        Some(browser) => browser,
        None if cfg!(target_os = "macos") => "open".to_owned(),
        None if has_display => "xdg-open".to_owned(),
        None => return Err("there is no display".to_owned()),
    };
    // By convention `$BROWSER` lists command lines, in which `%s` stands for the address.
    let line = browser.split(':').next().unwrap_or_default();
    let mut words = line.split_whitespace().map(|word| word.replace("%s", url));
    let mut command = Command::new(words.next().unwrap_or_default());
    command.args(words).args((!line.contains("%s")).then_some(url));
    // A browser outlives this program, and must not hold a pipe open that reads from it.
    let errors = if std::io::stderr().is_terminal() { Stdio::inherit() } else { Stdio::null() };
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(errors).process_group(0);
    command.spawn().map(drop).map_err(|error| format!("cannot start {line}: {error}"))
}

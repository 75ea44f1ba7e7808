//! Reads kubeconfigs and logs in. `kube`'s errors quote files and the output of plugins, which contain credentials.

use std::path::{Path, PathBuf};

use anyhow::{anyhow, bail};
use kube::client::AuthError;
use kube::config::{Kubeconfig, KubeconfigError};
use kube::{Client, Config};

use crate::{busy, proxy};

/// Reads a kubeconfig, or else merges those that `kubectl` would use. Missing files in `KUBECONFIG` are skipped.
pub(crate) fn read_kubeconfig(path: Option<&Path>) -> anyhow::Result<Kubeconfig> {
    let listed = std::env::var_os("KUBECONFIG").filter(|list| !list.is_empty());
    let mut paths: Vec<PathBuf> = match (path, listed) {
        (Some(path), _) => vec![path.to_owned()],
        (None, Some(list)) => std::env::split_paths(&list).collect(),
        (None, None) => vec![std::env::home_dir().unwrap_or_default().join(".kube/config")],
    };
    if paths.iter().any(|path| path.exists()) {
        paths.retain(|path| path.exists());
    }
    for path in &paths {
        user_files::note_input(path);
    }
    paths.iter().try_fold(Kubeconfig::default(), |merged, path| match Kubeconfig::read_from(path) {
        Err(KubeconfigError::Parse(error)) => {
            let place =
                error.location().map(|place| format!(":{}:{}", place.line(), place.column()));
            bail!("{}{}: not a valid kubeconfig", path.display(), place.unwrap_or_default())
        }
        Err(KubeconfigError::ReadConfig(error, _)) => {
            bail!("cannot read the kubeconfig `{}`: {error}", path.display())
        }
        file => Ok(merged.merge(file?)?),
    })
}

/// Returns the address of the API server, without a user and a password.
pub(crate) fn server(config: &Config) -> String {
    let url = config.cluster_url.to_string();
    match config.cluster_url.authority().and_then(|authority| authority.as_str().rsplit_once('@')) {
        Some((user, _)) => url.replacen(&format!("{user}@"), "", 1),
        None => url,
    }
}

/// Loads the credentials. This has to be called inside a runtime.
pub(crate) fn log_in(config: &Config) -> anyhow::Result<Client> {
    let mut own = config.clone();
    // A retry inside the client would be a gap that nobody hears of.
    own.default_retry = false;
    // `kube` would send the newline at the end of a token's file.
    let token =
        config.auth_info.token_file.as_ref().and_then(|path| user_files::read_to_string(path).ok());
    if let Some(token) = token.filter(|token| token.trim() != token) {
        own.auth_info.token = Some(token.trim().into());
        own.auth_info.token_file = None;
    }
    Client::try_from(own)
        .map(busy::with_retry_after)
        .map_err(|error| anyhow!("cannot log in: {}", cause(&error.into(), config)))
}

/// Describes an error of the client without any credentials.
pub(crate) fn cause(error: &anyhow::Error, config: &Config) -> String {
    let plugin = config.auth_info.exec.as_ref();
    let command = plugin.and_then(|plugin| plugin.command.as_deref()).unwrap_or_default();
    let root = error.root_cause().to_string();
    let proxy = proxy::address(config);
    let route =
        proxy.as_ref().map(|proxy| format!(", through the proxy {proxy}")).unwrap_or_default();
    match (error.chain().find_map(|cause| cause.downcast_ref()), error.downcast_ref()) {
        (Some(AuthError::AuthExecRun { out, .. }), _) => {
            format!(
                "the login plugin `{command}` failed ({}) {}",
                out.status,
                String::from_utf8_lossy(&out.stderr).trim()
            )
        }
        (Some(AuthError::AuthExecParse(_)), _) => {
            format!("the login plugin `{command}` printed no valid credential")
        }
        (Some(AuthError::AuthExecStart(_)), _) => {
            let hint = plugin.and_then(|plugin| plugin.install_hint.as_deref()).unwrap_or_default();
            format!("cannot start the login plugin `{command}`: {root} {hint}")
        }
        (Some(AuthError::ReadTokenFile(_, path)), _) => {
            format!("cannot read `{}`: {root}", path.display())
        }
        // A gateway may answer with JSON that has no code.
        (_, Some(kube::Error::Api(status))) if status.code == 0 => {
            format!("the request was refused. {}", status.message)
        }
        (_, Some(kube::Error::Api(status))) => format!("{} (HTTP {})", status.message, status.code),
        (_, Some(kube::Error::SerdeError(_))) => {
            format!("the answer is not that of a Kubernetes API server{route}")
        }
        // `kube`'s message has the proxy's password.
        (
            _,
            Some(
                kube::Error::ProxyProtocolUnsupported { .. }
                | kube::Error::ProxyProtocolDisabled { .. },
            ),
        ) => format!(
            "the protocol of the proxy `{}` is missing or not supported",
            proxy.unwrap_or_default()
        ),
        _ if root.contains("UnsupportedCertVersion") => {
            "certificates must have X.509 version 3".to_owned()
        }
        _ => root + &route,
    }
    .trim()
    .to_owned()
}

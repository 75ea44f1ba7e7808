//! Runs work that may hang for ever, as every use of a shared file system may.
//!
//! The runtime has only a few threads for blocking work, and the borglet needs those to answer its master and to stop tasks.

use std::io;

use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// Begins blocking work on a new thread. The work goes on if the result is no longer awaited.
pub(crate) fn on_own_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> impl Future<Output = io::Result<T>> + Send + 'static {
    let (sender, receiver) = oneshot::channel();
    let runtime = Handle::current();
    let spawned = std::thread::Builder::new().spawn(move || {
        let _entered = runtime.enter();
        let _ = sender.send(work());
    });
    async move {
        spawned?;
        receiver.await.map_err(|_| io::Error::other("a thread has panicked"))
    }
}

//! Directories for tests.

use std::net::SocketAddr;

use cell::directory::{Directory, Endpoint, Service, ServicePort};

/// Returns a job of ann's with the port `http`, ready tasks at these addresses, and one more that is starting.
pub(crate) fn service(job: &str, tasks: &[SocketAddr]) -> Service {
    let endpoint = |(index, at): (u32, &SocketAddr)| Endpoint {
        index,
        host: at.ip().to_string(),
        ports: [("http".to_owned(), at.port())].into(),
        is_serving: true,
        ..Endpoint::default()
    };
    Service {
        user: "ann".to_owned(),
        job: job.to_owned(),
        name: job.to_owned(),
        ports: vec![ServicePort { name: "http".to_owned(), ..ServicePort::default() }],
        count: u32::try_from(tasks.len()).unwrap() + 1,
        endpoints: (0..).zip(tasks).map(endpoint).collect(),
        ..Service::default()
    }
}

/// Returns the directory of the cell `cc`.
pub(crate) fn directory(services: impl IntoIterator<Item = Service>) -> Directory {
    let mut directory = Directory::default();
    directory.cell = "cc".to_owned();
    services.into_iter().for_each(|it| _ = directory.put(it));
    directory
}

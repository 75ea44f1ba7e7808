//! Recognises the answers with which a busy server asks for patience.
//!
//! `kube`'s errors have only the body of an answer, but the API server's rate limiter and most gateways put the time to wait
//! only into the header `Retry-After`. This module copies it into the error.

use std::time::Duration;

use k8s_openapi::jiff::Timestamp;
use k8s_openapi::jiff::fmt::rfc2822::DateTimeParser;
use kube::Client;
use kube::core::Status;
use kube::core::response::StatusDetails;

/// The longest wait that a server can ask for. An API server asks for seconds, but a gateway may ask for a day.
const RETRY_AFTER_MAX: Duration = Duration::from_mins(1);

const TOO_MANY_REQUESTS: u16 = 429;

/// Returns whether an error means that the same request will work later.
///
/// A gateway also answers 503 for a server that is down, so a server error counts only if it names a time.
pub(crate) fn is_busy(status: &Status) -> bool {
    status.code == TOO_MANY_REQUESTS || retry_after(status).is_some()
}

/// Returns how long a busy server wants to be left alone, if it says so.
pub(crate) fn retry_after(status: &Status) -> Option<Duration> {
    let seconds = status.details.as_ref()?.retry_after_seconds;
    (matches!(status.code, TOO_MANY_REQUESTS | 500..) && seconds > 0)
        .then(|| Duration::from_secs(seconds.into()).min(RETRY_AFTER_MAX))
}

/// Wraps a client, so that its errors include `Retry-After`. This has to be called inside a runtime.
pub(crate) fn with_retry_after(client: Client) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = tower::service_fn(move |request| {
        let client = client.clone();
        async move {
            let response = client.send(request).await?;
            let code = response.status().as_u16();
            let header = response.headers().get("retry-after");
            let seconds =
                header.and_then(|value| seconds_in(value.to_str().ok()?, Timestamp::now()));
            if code != TOO_MANY_REQUESTS && (code < 500 || seconds.is_none()) {
                return Ok(response);
            }
            let body = response.into_body().collect_bytes().await?;
            Err(kube::Error::Api(status_of(code, &body, seconds).boxed()))
        }
    });
    Client::new(service, namespace)
}

/// Reads the value of `Retry-After`, which is a number of seconds or a date. The result is at least 1, because 0 in a
/// `Status` means that no time was named.
fn seconds_in(header: &str, now: Timestamp) -> Option<u32> {
    let seconds = header.parse::<i64>().ok().or_else(|| {
        let time = DateTimeParser::new().parse_timestamp(header).ok()?;
        Some(time.as_second() - now.as_second())
    })?;
    Some(u32::try_from(seconds.max(1)).unwrap_or(u32::MAX))
}

/// If both the header and the body name a time, the longer one counts.
fn status_of(code: u16, body: &[u8], header_seconds: Option<u32>) -> Status {
    let status = serde_json::from_slice(body)
        .unwrap_or_else(|_| Status::failure(String::from_utf8_lossy(body).trim(), ""));
    let body_seconds = status.details.as_ref().map(|details| details.retry_after_seconds);
    status.with_code(code).with_details(StatusDetails {
        name: String::new(),
        group: String::new(),
        kind: String::new(),
        uid: String::new(),
        causes: Vec::new(),
        retry_after_seconds: header_seconds.max(body_seconds).unwrap_or(0),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait_seconds(code: u16, header: &str, body: &str) -> Option<u64> {
        let now = "2027-01-09T12:00:00Z".parse().unwrap();
        let status = status_of(code, body.as_bytes(), seconds_in(header, now));
        retry_after(&status).map(|wait| wait.as_secs())
    }

    #[test]
    fn the_wait_is_a_number_or_a_date_between_a_second_and_a_minute() {
        assert_eq!(wait_seconds(429, "5", "slow down"), Some(5));
        assert_eq!(wait_seconds(503, "Sat, 09 Jan 2027 12:00:30 GMT", ""), Some(30));
        assert_eq!(wait_seconds(503, "Sat, 09 Jan 2027 11:00:00 GMT", ""), Some(1));
        assert_eq!(wait_seconds(429, "0", ""), Some(1));
        assert_eq!(wait_seconds(429, "99999999999", ""), Some(60));
        assert_eq!(wait_seconds(429, "soon", ""), None);
    }

    #[test]
    fn the_longer_of_two_waits_counts() {
        let body = r#"{"details": {"retryAfterSeconds": 7}}"#;
        assert_eq!(wait_seconds(429, "2", body), Some(7));
        assert_eq!(wait_seconds(429, "9", body), Some(9));
    }

    #[test]
    fn a_refusal_or_a_server_error_without_a_time_is_not_busy() {
        assert!(is_busy(&status_of(429, b"{}", None)));
        assert!(!is_busy(&status_of(503, b"", None)));
        assert!(!is_busy(&status_of(403, b"", Some(1))));
    }
}

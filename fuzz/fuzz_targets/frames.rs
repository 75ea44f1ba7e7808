//! Any bytes from a client, in reads of any size: the counter of HTTP/2 frames always moves on, keeps to its rounds,
//! and finds as many frames as a reader that has all bytes at once. The first byte is the size of the reads.
#![no_main]

#[path = "../../proto/callers/src/frames.rs"]
mod frames;

use frames::{FRAME_COUNT_MAX, Frames};
use libfuzzer_sys::fuzz_target;

/// Returns the number of frames whose length has arrived (RFC 9113, sections 3.4 and 4.1).
fn frame_count(bytes: &[u8]) -> usize {
    let (mut at, mut count) = (24, 0);
    while let Some(&[high, middle, low]) = bytes.get(at..at + 3) {
        at += 9 + u32::from_be_bytes([0, high, middle, low]) as usize;
        count += 1;
    }
    count
}

fuzz_target!(|bytes: &[u8]| {
    let Some((&size, bytes)) = bytes.split_first() else { return };
    let (mut frames, mut all) = (Frames::default(), 0);
    for mut rest in bytes.chunks(if size == 0 { usize::MAX } else { size.into() }) {
        while !rest.is_empty() {
            let (byte_count, count) = frames.pass(rest);
            assert!(byte_count > 0 && count <= FRAME_COUNT_MAX);
            all += count;
            rest = &rest[byte_count..];
        }
    }
    assert_eq!(all, frame_count(bytes));
});

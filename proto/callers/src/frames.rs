//! Counts the frames of HTTP/2 in what a client sends, without looking into them.
//!
//! `fuzz/fuzz_targets/frames.rs` includes this file, so it uses nothing else of the crate.

/// Maximum number of frames in a round. A call has two, or three.
pub(crate) const FRAME_COUNT_MAX: usize = 32;

/// Size of what a client sends before its first frame, in bytes (RFC 9113, section 3.4).
const PREFACE_BYTE_COUNT: usize = 24;

/// Size of a frame's header, which begins with three bytes for the length of the rest (RFC 9113, section 4.1).
const HEADER_BYTE_COUNT: usize = 9;

/// Position in a stream of frames.
#[derive(Debug)]
pub(crate) struct Frames {
    /// Number of bytes before the next frame.
    ahead: usize,
    /// Bytes of the next frame's length that have arrived.
    length: Vec<u8>,
}

impl Default for Frames {
    fn default() -> Self {
        Self { ahead: PREFACE_BYTE_COUNT, length: Vec::new() }
    }
}

impl Frames {
    /// Moves on by as many of these bytes as fit into one round. Returns the number of bytes, and of new frames.
    pub(crate) fn pass(&mut self, bytes: &[u8]) -> (usize, usize) {
        let (mut at, mut count) = (0, 0);
        loop {
            let skipped = self.ahead.min(bytes.len() - at);
            self.ahead -= skipped;
            at += skipped;
            if at == bytes.len() || count == FRAME_COUNT_MAX {
                return (at, count);
            }
            self.length.push(bytes[at]);
            at += 1;
            if let [high, middle, low] = self.length[..] {
                let length = u32::from_be_bytes([0, high, middle, low]) as usize;
                self.ahead = HEADER_BYTE_COUNT - self.length.len() + length;
                self.length.clear();
                count += 1;
            }
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Returns what a client sends: the preface, and frames with these lengths.
    pub(crate) fn stream(lengths: impl Iterator<Item = u32>) -> Vec<u8> {
        let mut bytes = vec![0xff; PREFACE_BYTE_COUNT];
        for length in lengths {
            bytes.extend(&length.to_be_bytes()[1..]);
            bytes.resize(bytes.len() + HEADER_BYTE_COUNT - 3 + length as usize, 0xff);
        }
        bytes
    }

    #[test]
    fn frames_are_counted_wherever_the_stream_is_cut() {
        let bytes = stream([0, 70_000, 1, 256].into_iter().chain(0..100));
        for size in [1, 2, 5, 9, 4_096, bytes.len()] {
            let (mut frames, mut all) = (Frames::default(), 0);
            for mut rest in bytes.chunks(size) {
                while !rest.is_empty() {
                    let (byte_count, frame_count) = frames.pass(rest);
                    assert!(byte_count > 0 && frame_count <= FRAME_COUNT_MAX);
                    all += frame_count;
                    rest = &rest[byte_count..];
                }
            }
            assert_eq!((all, frames.ahead), (104, 0), "in parts of {size} bytes");
        }
    }
}

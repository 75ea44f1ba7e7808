//! Damaged files: the importer never panics, and all that it says has one line.
//!
//! `COMPOSE_DAMAGE_ROUNDS` sets the number of rounds. Each round's number is its seed.

use crate::kubernetes::{EXAMPLE, manifests};
use crate::{SAMPLES, folder, sample};

/// Pieces that mean something to YAML or to Compose, with `|` between them.
const PIECES: &str = "|$|${|}|{}|[]|[|:|-|0|-1|~|'|\"|\\|é|\n|\t|\0|\u{2028}|!reset |!override |&a |\
                      *common|<<: |\n---\n|18446744073709551615|1e99|\"a\\nb\"|{a: b}|[[a]]|''";

/// A linear congruential generator with the constants of Knuth's MMIX.
struct Dice(u64);

impl Dice {
    fn below(&mut self, end: usize) -> usize {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 33).unwrap() % end
    }
}

fn damage(dice: &mut Dice, bytes: &mut Vec<u8>) {
    let pieces: Vec<&str> = PIECES.split('|').collect();
    let piece = pieces[dice.below(pieces.len())].bytes();
    let at = dice.below(bytes.len());
    let next = |from: usize, mark: &[u8]| {
        (from..bytes.len()).find(|&i| bytes[i..].starts_with(mark)).unwrap_or(bytes.len())
    };
    let value = (next(at, b": ") + 2).min(bytes.len());
    let line_end = next(value, b"\n");
    match dice.below(4) {
        0 => bytes[at] ^= 1 << dice.below(8),
        1 => drop(bytes.splice(at..=at, piece)),
        // Another whole value tends to leave the YAML valid, and so reaches the fields.
        _ => drop(bytes.splice(value..line_end, piece)),
    }
}

#[test]
fn damaged_files_end_in_jobs_or_in_one_line() {
    let rounds = std::env::var("COMPOSE_DAMAGE_ROUNDS").map_or(500, |it| it.parse().unwrap());
    let samples = SAMPLES.map(|name| std::fs::read(sample(name)).unwrap());
    let mut imported_count = 0;
    for seed in 0..rounds {
        let mut dice = Dice(seed);
        let text = &samples[dice.below(samples.len())];
        let mut files = [
            ("compose.yaml", text.clone()),
            ("compose.override.yaml", text.clone()),
            (".env", b"A='a'\nB: b # c\nTAG=\"${A:-$B}\\t\"\n".to_vec()),
        ];
        for _ in 0..=dice.below(3) {
            let index = dice.below(files.len());
            damage(&mut dice, &mut files[index].1);
        }
        let result =
            std::panic::catch_unwind(|| folder(&files, |it| it.profiles = vec!["*".into()]));
        let lines = match result.unwrap_or_else(|_| panic!("seed {seed}")) {
            Ok(imported) => {
                imported_count += 1;
                imported.findings.iter().map(ToString::to_string).collect()
            }
            Err(error) => vec![error],
        };
        for line in lines {
            assert!(!line.contains(char::is_control), "seed {seed}: {line:?}");
            assert!(line.contains(".yaml:") || line.contains(".env:"), "seed {seed}: {line}");
        }
    }
    assert!((1..rounds).contains(&imported_count), "{imported_count} of {rounds} were imported");
}

#[test]
fn damaged_manifests_end_in_jobs_or_in_one_line() {
    for seed in 0..300 {
        let mut bytes = EXAMPLE.as_bytes().to_vec();
        damage(&mut Dice(seed), &mut bytes);
        if let Err(line) = manifests(bytes) {
            assert!(
                line.contains("app.yaml") && !line.contains(char::is_control),
                "seed {seed}: {line}"
            );
        }
    }
}

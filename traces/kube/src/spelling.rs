//! Finds the word that a misspelled one was meant to be.

/// Minimum length of a word that is taken for the beginning of a longer one: `mem`, `dep`.
const BEGINNING_MIN: usize = 3;

/// Maximum number of wrong letters, in long words too: from three on, most matches are unrelated
/// words.
const WRONG_MAX: usize = 2;

/// Returns the candidate that was probably meant by a misspelled word, if there is one. Letter case
/// and separators do not matter. One letter in three, but at most [`WRONG_MAX`], may be wrong,
/// missing, too many or swapped with its neighbour; in short words, one letter. Failing that, the
/// word may be the beginning of a single candidate.
pub(super) fn nearest<'a>(word: &str, among: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let plain = |word: &str| {
        let letters = word.chars().filter(|c| c.is_alphanumeric());
        letters.flat_map(char::to_lowercase).collect::<String>()
    };
    let word = plain(word);
    let length = word.chars().count();
    let (mut best, mut beginnings) = (None, Vec::new());
    for candidate in among {
        let plain = plain(candidate);
        let distance = strsim::damerau_levenshtein(&word, &plain);
        if distance <= (length / 3).clamp(1, WRONG_MAX)
            && best.is_none_or(|(least, _)| distance < least)
        {
            best = Some((distance, candidate));
        }
        if length >= BEGINNING_MIN && plain.starts_with(&word) {
            beginnings.push(candidate);
        }
    }
    match (best, &*beginnings) {
        (Some((_, candidate)), _) | (None, &[candidate]) => Some(candidate),
        (None, _) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slip_leads_to_the_word_that_was_meant() {
        let check = |word, expected: Option<&str>| {
            let words = ["replicas", "requests", "limits", "memory", "cpu", "nodeName", "selector"];
            assert_eq!(nearest(word, words), expected, "{word}");
        };
        check("replica", Some("replicas"));
        check("request", Some("requests"));
        check("memroy", Some("memory"));
        check("mem", Some("memory"));
        check("CPU", Some("cpu"));
        check("node_name", Some("nodeName"));
        check("nodename", Some("nodeName"));
        check("sector", Some("selector"));
        check("annotations", None);
        check("re", None);
        check("", None);
    }
}

//! Slurm's notation for lists of machines, which traces and batch scripts both use.

use crate::spec::MACHINE_COUNT_MAX;

/// Why a host list cannot be expanded. The messages follow the list's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HostListError {
    /// The text is no host list.
    #[error("is no list of nodes")]
    Malformed,
    /// The list has more hosts than a cell may have.
    #[error("names more than {MACHINE_COUNT_MAX} machines")]
    TooLarge,
}

/// Expands a host list such as `n[01-03,7],gpu[1-2]-ib`. Source: scontrol(1).
///
/// # Errors
/// If the text is no such list, or names too many hosts.
pub fn expand_host_list(list: &str) -> Result<Vec<String>, HostListError> {
    use HostListError::{Malformed, TooLarge};

    let (mut all, mut names) = (Vec::new(), vec![String::new()]);
    let mut rest = list;
    loop {
        let (text, after) = rest.split_at(rest.find(['[', ',']).unwrap_or(rest.len()));
        // The host name of POSIX has at most 255 bytes.
        (names[0].len() + text.len() <= 255).ok_or(Malformed)?;
        names.iter_mut().for_each(|it| it.push_str(text.trim()));
        if let Some(inside) = after.strip_prefix('[') {
            let (ranges, after) = inside.split_once(']').ok_or(Malformed)?;
            let mut longer = Vec::new();
            for range in ranges.split(',') {
                let (first, last) = range.split_once('-').unwrap_or((range, range));
                let width = first.trim().len().min(20);
                let parse = |number: &str| number.trim().parse::<u128>().map_err(|_| Malformed);
                let (first, last) = (parse(first)?, parse(last)?);
                let room = (MACHINE_COUNT_MAX as usize).saturating_sub(all.len() + longer.len());
                (first > last || last - first < (room / names.len()) as u128).ok_or(TooLarge)?;
                for number in first..=last {
                    longer.extend(names.iter().map(|name| format!("{name}{number:0width$}")));
                }
            }
            (!longer.is_empty()).ok_or(Malformed)?;
            (names, rest) = (longer, after);
            continue;
        }
        all.extend(
            std::mem::replace(&mut names, vec![String::new()])
                .into_iter()
                .filter(|it| !it.is_empty()),
        );
        let Some(after) = after.strip_prefix(',') else {
            return if all.is_empty() { Err(Malformed) } else { Ok(all) };
        };
        rest = after;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_list_keeps_its_leading_zeros() {
        let expanded = |list| expand_host_list(list).map(|it| it.join(" "));
        assert_eq!(
            expanded("n[08-10,7],a,r[1-2]x[0]-ib").unwrap(),
            "n08 n09 n10 n7 a r1x0-ib r2x0-ib"
        );
        for wrong in ["", "n[1-", "n[3-1]", "n[a]"] {
            assert_eq!(expanded(wrong), Err(HostListError::Malformed), "{wrong}");
        }
        for large in ["n[0-1000000]", "n[1 - 99999999999999999999]", "r[1-2000]n[1-2000]"] {
            assert_eq!(expanded(large), Err(HostListError::TooLarge), "{large}");
        }
    }
}

//! Slurm's notation for lists of machines, which traces and batch scripts both use.

use crate::spec::MACHINE_COUNT_MAX;

/// Expands a host list such as `n[01-03,7],gpu[1-2]-ib`; `None` if it is none, or too long. Source: scontrol(1).
#[must_use]
pub fn expand_host_list(list: &str) -> Option<Vec<String>> {
    let (mut all, mut names) = (Vec::new(), vec![String::new()]);
    let mut rest = list;
    loop {
        let (text, after) = rest.split_at(rest.find(['[', ',']).unwrap_or(rest.len()));
        // The host name of POSIX has at most 255 bytes.
        (names[0].len() + text.len() <= 255).then_some(())?;
        names.iter_mut().for_each(|it| it.push_str(text.trim()));
        if let Some(inside) = after.strip_prefix('[') {
            let (ranges, after) = inside.split_once(']')?;
            let mut longer = Vec::new();
            for range in ranges.split(',') {
                let (first, last) = range.split_once('-').unwrap_or((range, range));
                let (width, numbers) =
                    (first.len().min(20), first.parse::<u32>().ok()?..=last.parse().ok()?);
                for (number, name) in
                    numbers.flat_map(|it| names.iter().map(move |name| (it, name)))
                {
                    (all.len() + longer.len() < MACHINE_COUNT_MAX as usize).then_some(())?;
                    longer.push(format!("{name}{number:0width$}"));
                }
            }
            (names, rest) = (Some(longer).filter(|it| !it.is_empty())?, after);
            continue;
        }
        all.extend(
            std::mem::replace(&mut names, vec![String::new()])
                .into_iter()
                .filter(|it| !it.is_empty()),
        );
        let Some(after) = after.strip_prefix(',') else {
            return Some(all).filter(|it| !it.is_empty());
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
        for wrong in ["", "n[1-", "n[3-1]", "n[a]", "n[0-4000000000]"] {
            assert_eq!(expanded(wrong), None, "{wrong}");
        }
    }
}

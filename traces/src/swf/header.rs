//! The comments at the top of a log, which describe the machines.

/// Maximum number of nodes, and of processors. Our own limit: several times the largest log that we
/// know.
const COUNT_MAX: u64 = 1_000_000;

/// Signs between the words of a comment. A spreadsheet puts each word into a field of its own.
const SEPARATORS: &[char] = &[' ', ',', ';', '\t', '"'];

/// The size of a parallel computer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Size {
    nodes: Option<u64>,
    processors: Option<u64>,
    /// Nodes of each partition, as in `MaxNodes: 4 (2 2)`.
    pub(super) partitions: Vec<u64>,
}

impl Size {
    /// Reads `MaxNodes` and `MaxProcs` from the comments. Text after the number is ignored, as in
    /// `MaxNodes: 100 (batch partition)`.
    ///
    /// # Errors
    /// The line and the text of a comment that states too many.
    pub(super) fn read(text: &[u8]) -> Result<Self, (u64, String)> {
        let mut size = Self::default();
        let line_end = if text.contains(&b'\n') { b'\n' } else { b'\r' };
        for (number, line) in (1..).zip(text.split(|byte| *byte == line_end)) {
            let Some(comment) = super::comment(line) else { continue };
            let comment = String::from_utf8_lossy(comment);
            let Some((name, value)) = comment.split_once(':') else { continue };
            let count = match name.trim_matches(SEPARATORS).to_ascii_lowercase().as_str() {
                "maxnodes" => &mut size.nodes,
                "maxprocs" => &mut size.processors,
                _ => continue,
            };
            let stated = leading_number(value.trim_start_matches(SEPARATORS));
            if stated > Some(COUNT_MAX) {
                return Err((
                    number,
                    format!("`{}` is more than {COUNT_MAX}", name.trim_matches(SEPARATORS)),
                ));
            }
            *count = count.or(stated.filter(|&stated| stated > 0));
            let parts = value.split(['(', ')']).nth(1).unwrap_or_default().split(SEPARATORS);
            let parts: Vec<u64> =
                parts.filter_map(|it| it.parse::<u32>().ok()).map(u64::from).collect();
            if name.to_ascii_lowercase().contains("maxnodes")
                && Some(parts.iter().sum()) == size.nodes
            {
                size.partitions = parts;
            }
        }
        Ok(size)
    }

    /// Returns the number of processors; `None` if no comment tells.
    pub(super) fn processors(&self) -> Option<u64> {
        self.processors.or(self.nodes)
    }

    /// Returns the number of processors of each node. If they cannot be shared out evenly, the first
    /// nodes have one more.
    pub(super) fn nodes(&self) -> Vec<u64> {
        let processors = self.processors().unwrap_or_default();
        let nodes = self.nodes.unwrap_or(processors).min(processors);
        (0..nodes).map(|node| processors / nodes + u64::from(node < processors % nodes)).collect()
    }
}

/// Returns the number at the beginning of a text. Commas may separate its thousands.
fn leading_number(text: &str) -> Option<u64> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != ',').unwrap_or(text.len());
    let mut groups = text[..end].split(',');
    let first = groups.next()?.to_owned();
    groups.take_while(|group| group.len() == 3).fold(first, |all, group| all + group).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processors_are_shared_out_among_the_nodes() {
        let check = |header: &str, expected: &[u64]| {
            assert_eq!(Size::read(header.as_bytes()).unwrap().nodes(), expected, "{header}");
        };
        check("; MaxNodes: 2\n; MaxProcs: 8\n", &[4, 4]);
        check(";MaxNodes: 3 (batch)\r\n;  maxprocs:   4\r\n", &[2, 1, 1]);
        check("; MaxNodes: 2\n", &[1, 1]);
        check("; MaxProcs: 2\n", &[1, 1]);
        check("; MaxNodes: 4\n; MaxProcs: 2\n", &[1, 1]);
        check("\"; MaxProcs: 1,000\"\n", &[1; 1000]);
        check(";,MaxNodes:,2,,\n;,MaxProcs:,4,2,,\n", &[2, 2]);
        check("\";\";MaxProcs:;3;;\n", &[1, 1, 1]);
        check("; Note: MaxProcs unknown\n; MaxProcs: -1\n; MaxNodes: 0\n", &[]);
    }
}

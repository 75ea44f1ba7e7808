//! What the name of a machine type gives away.
//!
//! Source: the naming conventions of Amazon EC2, Google Compute Engine and Azure.

const GOOGLE_ARM_SERIES: [&str; 4] = ["t2a", "c4a", "n4a", "a4x"];
const GOOGLE_SHAPES: [&str; 7] =
    ["standard", "highmem", "highcpu", "highgpu", "megamem", "ultramem", "custom"];
const AMAZON_SIZES: [&str; 6] = ["nano", "micro", "small", "medium", "large", "metal"];

/// Returns the value of `kubernetes.io/arch` for a type of one of these providers.
pub(super) fn architecture(name: &str) -> Option<&'static str> {
    // The letters after the first number, such as `gd` in `m6gd`.
    let features = |family: &'_ str| {
        let number = family.find(|letter: char| letter.is_ascii_digit())?;
        Some(family[number..].trim_start_matches(|letter: char| letter.is_ascii_digit()).to_owned())
    };
    let is_arm = if let Some(size) = name.strip_prefix("Standard_") {
        features(size.split('_').next()?)?.contains('p')
    } else if let Some((family, size)) = name.split_once('.') {
        AMAZON_SIZES.iter().find(|known| size.contains(**known))?;
        family == "a1"
            || family.starts_with("mac") && family != "mac1"
            || features(family)?.starts_with('g')
    } else {
        let (series, shape) = name.split_once('-')?;
        features(series).and(GOOGLE_SHAPES.iter().find(|known| shape.starts_with(**known)))?;
        GOOGLE_ARM_SERIES.contains(&series)
    };
    Some(if is_arm { "arm64" } else { "amd64" })
}

/// Returns a number of pods that the network interfaces of a type at Amazon allow. Some families allow more.
///
/// Source: `misc/eni-max-pods.txt` of aws/amazon-vpc-cni-k8s.
pub(super) fn amazon_pod_limit(name: &str) -> Option<i64> {
    let (family, size) = architecture(name).and(name.split_once('.'))?;
    let is_mainstream = family.starts_with(['c', 'm', 'r', 't']) && !family.starts_with("trn");
    let limit = match (family, size) {
        (_, "nano" | "micro") => 4,
        ("t2" | "t3" | "t4g", "small") => 11,
        ("t2" | "t3" | "t3a" | "t4g", "medium") => 17,
        (_, "small" | "medium") => 8,
        ("m4", "large") => 20,
        (_, "large") => 29,
        ("t2", _) => 44,
        ("d3" | "d3en", _) => 10,
        ("g4ad", _) => 8,
        _ if !is_mainstream => 29,
        (_, "xlarge" | "2xlarge") => 58,
        _ => 234,
    };
    Some(limit)
}

/// Whether the name of a type or of its GPU model says that the GPUs are AMD's.
pub(super) fn has_amd_gpus(name: &str) -> bool {
    ["g4ad.", "radeon", "amd ", "mi25", "mi300"]
        .iter()
        .any(|part| name.to_lowercase().contains(part))
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_names_of_three_providers_tell_the_architecture() {
        for (names, expected) in [
            (
                "m6g.large im4gn.xlarge g5g.metal a1.medium t2a-standard-4 Standard_D4ps_v5",
                Some("arm64"),
            ),
            (
                "m6a.large g5.xlarge g4dn.metal m7i-flex.large n2d-highmem-2 Standard_NP10s Standard_D2_v2_Promo",
                Some("amd64"),
            ),
            ("large gpu.large rack-standard VM.Standard.A1.Flex", None),
        ] {
            names
                .split(' ')
                .for_each(|name| assert_eq!(super::architecture(name), expected, "{name}"));
        }
    }
}

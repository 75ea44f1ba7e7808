//! The CPU architecture that the name of a machine type gives away.
//!
//! Source: the naming conventions of Amazon EC2, Google Compute Engine and Azure.

const GOOGLE_ARM_SERIES: [&str; 4] = ["t2a", "c4a", "n4a", "a4x"];
const GOOGLE_SHAPES: [&str; 7] =
    ["standard", "highmem", "highcpu", "highgpu", "megamem", "ultramem", "custom"];
const AMAZON_SIZES: [&str; 6] = ["nano", "micro", "small", "medium", "large", "metal"];

/// Returns the value of `kubernetes.io/arch` for a type of one of these providers.
pub(super) fn by_name(name: &str) -> Option<&'static str> {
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
            names.split(' ').for_each(|name| assert_eq!(super::by_name(name), expected, "{name}"));
        }
    }
}

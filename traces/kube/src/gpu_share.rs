//! GPUs that pods request in annotations, for schedulers other than Kubernetes' own.
//!
//! Only the annotations of Alibaba's GPU sharing are read, in which its traces are replayed:
//! `gpu-count` devices, of which the pod takes `gpu-milli` thousandths each, of one of the models
//! in `gpu-card-model`. Policies that know GPUs count them. kube-scheduler ignores annotations, and
//! so do its policies here. Any other annotation whose name mentions GPUs and whose value is an
//! amount is reported and not read.
//!
//! Source: the constants of Alibaba's `open-gpu-share`; the meaning of odd values as in `openb`.

use std::collections::BTreeSet;
use std::fmt;

use cell::kube::Labels;
use cell::{GPU_DEVICE, GPU_DEVICE_COUNT_MAX, GpuRequest, MilliGpu};
use traces_model::error::quoted;

/// Number of GPUs: a resource of nodes, and an annotation of pods.
pub(super) const COUNT: &str = "alibabacloud.com/gpu-count";
/// Thousandths of GPUs: an annotation of pods, for each GPU, and a resource of nodes, for all GPUs
/// together.
pub(super) const MILLI: &str = "alibabacloud.com/gpu-milli";
/// GPU models: a label of nodes, and an annotation of pods.
pub(super) const MODEL: &str = "alibabacloud.com/gpu-card-model";

/// The GPUs that a pod's annotations request.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Annotated {
    /// Requested GPUs; none if no annotation requests any.
    pub(super) gpu: GpuRequest,
    /// Acceptable models; empty if any model will do.
    pub(super) models: BTreeSet<String>,
    /// Name of an annotation that seems to request GPUs and is not read.
    pub(super) unread: Option<String>,
}

impl Annotated {
    pub(super) fn of(annotations: &Labels) -> Self {
        let number = |key| annotations.get(key).and_then(|text| text.trim().parse::<u64>().ok());
        let (count, milli) = (number(COUNT), number(MILLI).unwrap_or(0));
        let count = count.unwrap_or(u64::from(milli > 0));
        let count = u32::try_from(count).unwrap_or(u32::MAX).min(DEVICE_COUNT_MAX);
        let gpu = match (count, MilliGpu(milli)) {
            (0, _) => GpuRequest::NONE,
            (1, share) if share.0 > 0 && share < GPU_DEVICE => {
                GpuRequest { count, milli_each: share }
            }
            _ => GpuRequest { count, milli_each: GPU_DEVICE },
        };
        let models = annotations.get(MODEL).filter(|_| count > 0);
        let models = models.into_iter().flat_map(|models| models.split('|')).map(str::trim);
        Self {
            gpu,
            models: models.filter(|model| !model.is_empty()).map(str::to_owned).collect(),
            unread: annotations
                .iter()
                .find(|(key, value)| is_request(key, value))
                .map(|(k, _)| k.clone()),
        }
    }

    /// Returns whether the annotations request anything, read or not.
    pub(super) fn is_some(&self) -> bool {
        self.gpu.count > 0 || self.unread.is_some()
    }
}

impl fmt::Display for Annotated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let GpuRequest { count, milli_each } = self.gpu;
        match &self.unread {
            _ if count > 0 && milli_each < GPU_DEVICE => {
                write!(f, "{} thousandths of a GPU, which only GPU policies count", milli_each.0)
            }
            _ if count == 1 => f.write_str("a GPU, which only GPU policies count"),
            _ if count > 0 => write!(f, "{count} GPUs, which only GPU policies count"),
            Some(key) => write!(f, "{}, which is not read", quoted(key)),
            None => f.write_str("nothing"),
        }
    }
}

/// [`GPU_DEVICE_COUNT_MAX`] as the type of a request's count.
#[expect(clippy::cast_possible_truncation, reason = "sixteen")]
const DEVICE_COUNT_MAX: u32 = GPU_DEVICE_COUNT_MAX as u32;

/// Returns whether an annotation that is not read seems to request GPUs. The index of a GPU is no
/// request: it tells which one the pod was given.
fn is_request(key: &str, value: &str) -> bool {
    let name = key.rsplit('/').next().unwrap_or(key).to_ascii_lowercase();
    let is_amount = super::quantity::milli(value.trim()).is_ok_and(|amount| amount > 0);
    ![COUNT, MILLI].contains(&key)
        && name.contains("gpu")
        && !["index", "idx", "assigned", "time"].iter().any(|word| name.contains(word))
        && is_amount
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn annotations_ask_for_gpus_or_shares_of_one() {
        let check = |annotations: &[(&str, &str)], count, milli, unread: Option<&str>| {
            let of =
                annotations.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            let read = Annotated::of(&of.collect());
            assert_eq!(
                read.gpu,
                GpuRequest { count, milli_each: MilliGpu(milli) },
                "{annotations:?}"
            );
            assert_eq!(read.unread.as_deref(), unread, "{annotations:?}");
        };
        check(&[], 0, 0, None);
        check(&[(COUNT, "1"), (MILLI, "460")], 1, 460, None);
        check(&[(MILLI, "460")], 1, 460, None);
        check(&[(COUNT, "4"), (MILLI, "1000")], 4, 1000, None);
        check(&[(COUNT, "2"), (MILLI, "0")], 2, 1000, None);
        check(&[(COUNT, "0"), (MILLI, "500")], 0, 0, None);
        check(&[("gpu-fraction", "0.5")], 0, 0, Some("gpu-fraction"));
        check(&[("x.io/gpu-index", "1"), ("x.io/gpu-type", "T4")], 0, 0, None);
    }

    #[test]
    fn models_are_alternatives() {
        let of =
            [(COUNT, "1"), (MODEL, "T4|V100M16|T4")].map(|(k, v)| (k.to_owned(), v.to_owned()));
        let models = Annotated::of(&of.into()).models;
        assert_eq!(models, ["T4".to_owned(), "V100M16".to_owned()].into());
    }
}

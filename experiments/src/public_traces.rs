//! The public traces that a suite can name: where they are published, and where they lie in a data folder.
//!
//! Only files whose published bytes we have hashed can be downloaded, each from an address that names a commit. `curl`
//! does that, because it knows the user's proxies and certificates.

use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use flate2::read::MultiGzDecoder;
use warnings::problem;

use crate::folder::replace;
use crate::output::sha256;

/// Where the files of repositories are served.
pub(crate) const ORIGIN: &str = "https://raw.githubusercontent.com";

/// The option that names the data folder.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct DataArgs {
    /// Data folder, which holds the downloaded public traces
    ///
    /// The default is $CELL_TRACES_DIR if it is set, and otherwise ~/.local/share/cell-manager/traces.
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
}

impl DataArgs {
    pub(crate) fn folder(&self) -> anyhow::Result<PathBuf> {
        let variable = |name| std::env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from);
        let home = || {
            variable("XDG_DATA_HOME").or_else(|| Some(std::env::home_dir()?.join(".local/share")))
        };
        let named = self.data.clone().or_else(|| variable("CELL_TRACES_DIR"));
        named
            .or_else(|| Some(home()?.join("cell-manager/traces")))
            .ok_or_else(|| problem!(MissingOption, "there is no home folder: give {--data}").into())
    }
}

/// A file of a trace.
#[derive(Debug)]
pub(crate) struct File {
    /// The names that it may have in the trace's folder, also with `.gz`. A download gets the first.
    pub names: &'static [&'static str],
    pub published: Option<Published>,
}

/// A file as its publisher has it.
#[derive(Debug)]
pub(crate) struct Published {
    /// Repository, commit and path.
    pub address: &'static str,
    pub sha256: &'static str,
    pub size: u64,
}

#[derive(Debug)]
pub(crate) struct PublicTrace {
    /// Its name in suites, and that of its folder.
    pub name: &'static str,
    pub about: &'static str,
    pub licence: &'static str,
    pub page: &'static str,
    pub files: &'static [File],
    /// For an extract, what its folder may have instead of `files`. Its format reads that folder.
    pub extracted_from: Option<Source>,
}

/// The published files of which a trace is an extract.
#[derive(Debug)]
pub(crate) struct Source {
    /// What to do with the download, up to the name of the folder.
    pub step: &'static str,
    /// An entry that the folder then has.
    entry: &'static str,
}

pub(crate) const PUBLIC_TRACES: &[PublicTrace] = &[
    PublicTrace {
        name: "alibaba-dlrm-2025",
        about: "instances of Alibaba's recommendation services (Yang et al., NSDI '25)",
        licence: "for research and study",
        page: "https://github.com/alibaba/clusterdata/tree/master/cluster-trace-gpu-v2025",
        extracted_from: None,
        files: &[File {
            names: &["disaggregated_DLRM_trace.csv"],
            published: Some(Published {
                address: "alibaba/clusterdata/7a6c496e4f4b6ce6150be8f881cb051bf2abff42/cluster-trace-gpu-v2025/disaggregated_DLRM_trace.csv",
                sha256: "fb17bc4b3f412d5280f70f04a1bdf2adfc4429d1e61237a5b106e86206414295",
                size: 2_118_900,
            }),
        }],
    },
    PublicTrace {
        name: "alibaba-openb-2023",
        about: "nodes and pods of an Alibaba cluster with shared GPUs (Weng et al., ATC '23)",
        licence: "for research and study",
        page: "https://github.com/alibaba/clusterdata/tree/master/cluster-trace-gpu-v2023",
        extracted_from: None,
        files: &[
            File {
                names: &["openb_node_list_gpu_node.csv"],
                published: Some(Published {
                    address: "alibaba/clusterdata/7a6c496e4f4b6ce6150be8f881cb051bf2abff42/cluster-trace-gpu-v2023/csv/openb_node_list_gpu_node.csv",
                    sha256: "2beca64b4d3dfa342036a34b56a495c6cef9225db836c81f541282cb1df320b5",
                    size: 42_353,
                }),
            },
            File {
                names: &["openb_pod_list_default.csv"],
                published: Some(Published {
                    address: "alibaba/clusterdata/7a6c496e4f4b6ce6150be8f881cb051bf2abff42/cluster-trace-gpu-v2023/csv/openb_pod_list_default.csv",
                    sha256: "1ee7ed79c27a3b0861cda8ddba86a004c6aba904caafa329a76ae93ca63834a8",
                    size: 575_468,
                }),
            },
        ],
    },
    PublicTrace {
        name: "azure-2017",
        about: "VMs of an Azure region (Cortez et al., SOSP '17)",
        licence: "CC BY 4.0",
        page: "https://github.com/Azure/AzurePublicDataset/blob/master/AzurePublicDatasetV1.md",
        extracted_from: None,
        files: &[File { names: &["vmtable.csv", "vms.csv"], published: None }],
    },
    PublicTrace {
        name: "bitbrains-rnd",
        about: "an extract of two weeks of Bitbrains' VMs, GWA-T-12 (Shen et al., CCGrid '15)",
        licence: "the terms of the Grid Workloads Archive; credit Bitbrains IT Services",
        page: "https://github.com/JessieRayeBauer/Time-Series-Forecasting-/tree/0901a0da3024507c7732c782621e590077abca64",
        extracted_from: Some(Source { step: "copy the files of rnd/2013-8 into", entry: "1.csv" }),
        files: &[
            File { names: &["tasks.csv", "tasks.parquet"], published: None },
            File { names: &["fragments.csv", "fragments.parquet"], published: None },
        ],
    },
    PublicTrace {
        name: "google-2011-services",
        about: "an extract of ten days of Google's long-running jobs (Hieu et al., IEEE Transactions on Services Computing)",
        licence: "CC BY 4.0 for Google's data; the repository states none",
        page: "https://github.com/HiPro-IT/CPU-and-Memory-resource-usage-from-Google-Cluster-Data/tree/327b8ce301d43fd09e0a6b63279edca0728d1af8",
        extracted_from: Some(Source { step: "unpack GCD_VMs.tar.gz in", entry: "GCD_VMs" }),
        files: &[
            File { names: &["jobs.csv"], published: None },
            File { names: &["usage.csv"], published: None },
        ],
    },
    PublicTrace {
        name: "helios-venus",
        about: "jobs of SenseTime's GPU cluster Venus (Hu et al., SC '21)",
        licence: "CC BY 4.0",
        page: "https://github.com/S-Lab-System-Group/HeliosData",
        extracted_from: None,
        files: &[File { names: &["cluster_log.csv", "jobs.csv"], published: None }],
    },
    PublicTrace {
        name: "huawei-east-1",
        about: "VMs of Huawei Cloud (Sheng et al., IJCAI '22)",
        licence: "Creative Commons, not for commercial use",
        page: "https://github.com/huaweicloud/VM-placement-dataset",
        extracted_from: None,
        files: &[File {
            names: &["Huawei-East-1-lt.csv"],
            published: Some(Published {
                address: "ChanTinPing/SPANE/f1d7df9e9f717780513bded3fefd1c1d9484200c/data/Huawei-East-1-lt.csv",
                sha256: "2094a0c8a793b45c0698451a91a28e6a608447e6aeb439064b645c580dda8cd3",
                size: 3_056_573,
            }),
        }],
    },
    PublicTrace {
        name: "philly",
        about: "a subset of the jobs of Microsoft's GPU cluster Philly (Jeon et al., ATC '19), as Sia's simulator has it",
        licence: "CC BY 4.0",
        page: "https://github.com/msr-fiddle/philly-traces",
        extracted_from: None,
        files: &[File {
            names: &["philly.csv"],
            published: Some(Published {
                address: "siasosp23/artifacts/aaf7a0de7b6cb5eab06ea020467ede5d2fd18e70/sia-simulator/traces/philly.csv",
                sha256: "ebffb3dd1589bdf4e7bcd74496201c5ded1d557d498ee14f560463f37ec353da",
                size: 3_444_496,
            }),
        }],
    },
];

impl Published {
    /// Whether a file is this one, perhaps compressed.
    fn is(&self, path: &Path) -> bool {
        let (Ok(file), mut bytes) = (fs::File::open(path), Vec::new()) else { return false };
        let is_packed = path.extension().is_some_and(|it| it == "gz");
        let plain: Box<dyn Read> =
            if is_packed { Box::new(MultiGzDecoder::new(file)) } else { Box::new(file) };
        plain.take(self.size + 1).read_to_end(&mut bytes).is_ok() && sha256(&bytes) == self.sha256
    }
}

impl PublicTrace {
    /// Returns the paths of its files in a data folder as the name of a trace has them, or what is missing.
    pub(crate) fn paths_in(&self, folder: &Path) -> Result<String, String> {
        let own = folder.join(self.name);
        if self.extracted_from.as_ref().is_some_and(|source| own.join(source.entry).exists()) {
            return Ok(own.display().to_string());
        }
        let path = |file: &File| {
            let names = file.names.iter().flat_map(|it| [(*it).to_owned(), format!("{it}.gz")]);
            let found = names.map(|it| own.join(it)).find(|it| it.is_file());
            if let Some(path) = found
                .as_ref()
                .filter(|it| file.published.as_ref().is_some_and(|known| !known.is(it)))
            {
                return Err(format!(
                    "`{}` is not the published file: move it away",
                    path.display()
                ));
            }
            found.map(|it| it.display().to_string()).ok_or_else(|| {
                let how = match file.published {
                    Some(_) => format!("`experiments traces --download {}` gets it", self.name),
                    None => self.extraction().unwrap_or_else(|| format!("it is at {}", self.page)),
                };
                format!("the data folder has no {}/{}; {how}", self.name, file.names[0])
            })
        };
        let paths = self.files.iter().map(path).collect::<Result<Vec<_>, _>>()?;
        Ok(if self.extracted_from.is_some() { own.display().to_string() } else { paths.join(",") })
    }

    /// Says how to get the trace, if it is an extract.
    pub(crate) fn extraction(&self) -> Option<String> {
        let Self { name, page, .. } = self;
        let step = self.extracted_from.as_ref()?.step;
        Some(format!("from {page}, {step} the folder {name} of the data folder"))
    }

    /// Downloads its files from `origin`, and returns their paths. A file that is there stays.
    pub(crate) fn download(&self, origin: &str, folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
        if let Some(how) = self.extraction() {
            anyhow::bail!("{} is an extract: {how}", self.name);
        }
        let one = |file: &File| {
            let path = folder.join(self.name).join(file.names[0]);
            let Published { address, sha256: wanted, size } =
                file.published.as_ref().with_context(|| {
                    format!(
                        "{} has no pinned address: get it from {}, and put it at `{}`",
                        self.name,
                        self.page,
                        path.display()
                    )
                })?;
            if let Ok(found) = fs::read(&path) {
                ensure!(
                    sha256(&found) == *wanted,
                    "`{}` is not the published file: move it away",
                    path.display()
                );
                return Ok(path);
            }
            let url = format!("{}/{address}", origin.trim_end_matches('/'));
            let output = Command::new("curl")
                .args([
                    "--fail",
                    "--silent",
                    "--show-error",
                    "--location",
                    "--globoff",
                    "--proto",
                    "=http,https",
                ])
                .args([
                    "--connect-timeout",
                    "30",
                    "--speed-time",
                    "60",
                    "--max-filesize",
                    &size.to_string(),
                    "--url",
                    &url,
                ])
                .output()
                .context("cannot run `curl`, which downloads the files")?;
            ensure!(
                output.status.success(),
                "{url}: {}",
                String::from_utf8_lossy(&output.stderr).trim()
            );
            let found = sha256(&output.stdout);
            ensure!(
                found == *wanted,
                "{url} has the SHA-256 {found} instead of {wanted}, and is not kept"
            );
            replace(&path, &output.stdout)?;
            Ok(path)
        };
        self.files.iter().map(one).collect()
    }
}

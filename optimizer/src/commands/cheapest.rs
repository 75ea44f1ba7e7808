//! The command `optimizer compact --catalogue`.

use std::process::ExitCode;
use std::slice::from_ref;

use anyhow::ensure;
use cell::Cell;
use fauxmaster::kube::headroom::NEEDS_ZONES;
use fauxmaster::kube::move_limits::count_csi_nodes_as_read;
use fauxmaster::kube::trial::ClusterSchedulerArgs;
use fauxmaster::{CompactOptions, CompactRules};
use optimizer::budget::Budget;
use optimizer::cheapest::Market;
use optimizer::cheapest::advice::{AdviceOptions, Headroom};
use optimizer::table;
use terminal::note;
use traces::catalogue::Catalogue;
use traces::name::TraceName;

use crate::{NAME, SearchArgs, answer, watched};

/// The options that apply to a Kubernetes cluster alone.
#[derive(clap::Args, Debug)]
pub(crate) struct AdviceArgs {
    /// Leave room in the advised mix for losing a node or a zone.
    ///
    /// This needs --catalogue and a Kubernetes cluster. By default, the mix has no room for failures.
    #[arg(long, value_enum, value_name = "LOSS", value_delimiter = ',')]
    headroom: Vec<Headroom>,
    #[command(flatten)]
    scheduler: ClusterSchedulerArgs,
}

impl AdviceArgs {
    /// Fails if one of the options was given.
    pub(crate) fn refuse(&self) -> anyhow::Result<()> {
        ensure!(
            self.headroom.is_empty() && self.scheduler.cluster_scheduler.is_none(),
            "--headroom and --cluster-scheduler need --catalogue and a Kubernetes cluster (--manifests)"
        );
        Ok(())
    }

    fn options(
        &self,
        cell: &Cell,
        packing: &CompactOptions,
        budget: Budget,
    ) -> anyhow::Result<AdviceOptions> {
        if cell.kube.is_none() {
            self.refuse()?;
        }
        Ok(AdviceOptions {
            scheduler: self.scheduler.policy(cell, &packing.policy)?,
            headroom: self.headroom.clone(),
            accounting: packing.accounting,
            seed: packing.seed,
            budget,
        })
    }
}

pub(crate) fn run_cheapest(
    args: &SearchArgs,
    catalogue: &str,
    advice: &AdviceArgs,
    budget: Budget,
) -> anyhow::Result<ExitCode> {
    let shape = &args.workload.shape;
    let reading = TraceName::new(&shape.trace.trace)
        .table_options(traces::ReadOptions { lenient: shape.trace.lenient });
    let catalogue = Catalogue::read(catalogue, &reading)?;
    fauxmaster::run::Strictness { edition: Default::default(), is_lenient: shape.trace.lenient }
        .check_notes(&catalogue.doctor)?;
    ensure!(
        shape.pending_allowance.is_none_or(|it| [0.0, fauxmaster::PENDING_ALLOWANCE].contains(&it)),
        "--pending-allowance does not go with --catalogue, which places every task"
    );
    let share = args.workload.rules.0.pending_share;
    ensure!(
        share == CompactRules::default().pending_share || share.is_none_or(|it| it.value() == 0.0),
        "--pending-share does not go with --catalogue, which places every task"
    );
    let doubts = catalogue.doctor.clone().only(|finding| !finding.is_routine());
    doubts.lines(|_| !shape.trace.quiet).iter().for_each(|it| note(NAME, it));
    if catalogue.types[0].machine.terms().price.is_none() {
        note(NAME, "the catalogue has no `price`, so each machine costs 1");
    }
    let options = shape.options(None)?;
    let mut trace = shape.trace.load()?;
    count_csi_nodes_as_read(&mut trace.doctor);
    if !shape.trace.quiet {
        fauxmaster::notes::tell(NAME, &trace, &[&options.policy], fauxmaster::Start::Empty);
    }
    let advice = advice.options(&trace.cell, &options, budget)?;
    if let Some(warning) = catalogue.size_warning(&trace.cell).filter(|_| !shape.trace.quiet) {
        note(NAME, &warning.to_string());
    }
    let market = Market::new(trace, &catalogue, &options)?;
    ensure!(!advice.headroom.contains(&Headroom::Zone) || market.has_several_zones(), NEEDS_ZONES);
    let mut has_mix = true;
    let search = || {
        watched("mixing", args.threads, |_| {
            let mut report = market.cheapest(&options, args.effort(), budget)?;
            has_mix = market.advise(&mut report, &advice);
            Ok(report)
        })
    };
    let report =
        args.placements.around(&market.trace, &[], search, |it| from_ref(&it.placements))?;
    let code = answer(args.json, &report, &report.failures, table::of_cheapest)?;
    // Without --headroom, the exit code speaks of the optimum.
    Ok(if has_mix || advice.headroom.is_empty() || code != ExitCode::SUCCESS {
        code
    } else {
        ExitCode::from(1)
    })
}

//! The command `optimizer compact --catalogue`.

use std::process::ExitCode;
use std::slice::from_ref;

use anyhow::ensure;
use optimizer::budget::Budget;
use optimizer::cheapest::Market;
use optimizer::table;
use terminal::note;
use traces::catalogue::Catalogue;
use traces::internal::TableOptions;

use crate::{NAME, SearchArgs, answer, watched};

pub(crate) fn run_cheapest(
    args: &SearchArgs,
    catalogue: &str,
    budget: Budget,
) -> anyhow::Result<ExitCode> {
    let shape = &args.workload.shape;
    let reading =
        TableOptions::of(&shape.trace.trace, traces::ReadOptions { lenient: shape.trace.lenient });
    let catalogue = Catalogue::read_with(catalogue, &reading)?;
    ensure!(
        [0.0, fauxmaster::PENDING_ALLOWANCE].contains(&shape.pending_allowance),
        "--pending-allowance does not go with --catalogue, which places every task"
    );
    catalogue.doctor.lines(|_| !shape.trace.quiet).iter().for_each(|it| note(NAME, it));
    if catalogue.types[0].machine.terms().price.is_none() {
        note(NAME, "the catalogue has no `price`, so each machine costs 1");
    }
    let options = shape.options()?;
    let trace = shape.load(NAME, &options)?;
    if let Some(warning) = catalogue.size_warning(&trace.cell).filter(|_| !shape.trace.quiet) {
        note(NAME, &warning);
    }
    let market = Market::new(trace, &catalogue, &options)?;
    let search =
        || watched("mixing", args.threads, |_| market.cheapest(&options, args.effort(), budget));
    let report = args.placements.around(&market.trace, search, |it| from_ref(&it.placements))?;
    answer(args.json, &report, &report.failures, table::of_cheapest)
}

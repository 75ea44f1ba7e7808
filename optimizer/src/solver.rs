//! The settings with which HiGHS solves an integer program within a limit of work.

use good_lp::solvers::highs::HighsProblem;

/// Limits a solve to some nodes, and seconds if given. Sub-MIPs, restarts and strong branching do not count as nodes
/// and can take minutes, so they are off. The caller limits the size of the program.
pub(crate) fn limited(problem: HighsProblem, nodes: i32, seconds: Option<f64>) -> HighsProblem {
    let unbounded = [
        "mip_heuristic_run_rins",
        "mip_heuristic_run_rens",
        "mip_heuristic_run_root_reduced_cost",
        "mip_allow_restart",
        "mip_allow_cut_separation_at_nodes",
        "mip_detect_symmetry",
    ];
    unbounded
        .into_iter()
        .fold(problem, |problem, option| problem.set_option(option, false))
        .set_threads(1)
        .set_option("mip_pscost_minreliable", 0)
        .set_option("mip_max_nodes", nodes)
        .set_option("random_seed", 1)
        .set_time_limit(seconds.map_or(f64::INFINITY, |it| it.max(0.001)))
}

//! Compares the search of `least-loss+optimizer` with the proven optimum of the same objective, on small moments of replays.
//!
//! With `--no-capture`, the test prints the numbers of `docs/reference/least-loss.md`.

use std::collections::{BTreeMap, BTreeSet};

use clap::Parser;
use fauxmaster::run::RunConfig;
use good_lp::solvers::highs::highs;
use good_lp::{
    Constraint, Expression, ProblemVariables, Solution, SolutionStatus, SolverModel, Variable,
    constraint, variable,
};
use optimizer_search::least_loss::moment::Moment;
use optimizer_search::least_loss::{SearchLog, Searched, Total};
use scheduler::loss::space::Space;

/// The number of moments that are taken from each workload, at even distances.
const MOMENT_COUNT: usize = 50;

#[derive(Parser)]
struct Command {
    #[command(flatten)]
    config: RunConfig,
}

/// Whether several groups compete in a moment, evictions are in question, and a solver can still prove the optimum.
fn is_small(moment: &Moment) -> bool {
    let task_count: usize = moment.groups.iter().map(|group| group.tasks.len()).sum();
    moment.groups.len() >= 2 && task_count <= 30 && (1..=300).contains(&moment.victims.len())
}

/// Replays a workload with as many seeds as it takes. The search was developed on seed 1.
fn searches(options: &str) -> Vec<Searched> {
    let mut all = Vec::new();
    for seed in 2..20 {
        let common = "--policy least-loss+optimizer --queue fifo --start empty --accounting limits --after-eviction restart \
                      --pass-every 1s --spread-services=false --drain=false";
        let command =
            format!("replay {common} --seed SEED {options}").replace("SEED", &seed.to_string());
        let run = Command::parse_from(command.split(' ')).config.resolve().unwrap();
        let mut work = run.read().unwrap();
        let options = run.prepare(&mut work, run.options(None).unwrap()).unwrap();
        let log = SearchLog::new(is_small);
        work.scenario.search_log = Some(log.clone());
        run.replay(&work, &options, &mut ()).unwrap();

        all.extend(log.take());
        if all.len() >= MOMENT_COUNT {
            return (0..MOMENT_COUNT)
                .map(|number| all[number * all.len() / MOMENT_COUNT].clone())
                .collect();
        }
    }
    panic!("only {} moments are small", all.len());
}

/// A task on a machine, if its variable is 1.
struct Use {
    priority: cell::Priority,
    /// The position of a resource, as in [`amounts`].
    resource: usize,
    amount: f64,
    variable: Variable,
}

/// The position of the sum of the GPUs. Each device follows it.
const GPUS: usize = 3;

fn amounts(space: &Space) -> Vec<f64> {
    let devices = space.devices().iter().map(|&milli| f64::from(milli));
    space.totals().into_iter().map(|amount| amount as f64).chain(devices).collect()
}

/// A moment as an integer program. It shares no code with the search.
struct Program {
    variables: ProblemVariables,
    constraints: Vec<Constraint>,
    of_production: Expression,
    of_others: Expression,
}

impl Program {
    fn new(moment: &Moment) -> Self {
        let mut program = Self {
            variables: ProblemVariables::new(),
            constraints: Vec::new(),
            of_production: 0.into(),
            of_others: 0.into(),
        };
        let taken = program.add_groups(moment);
        let freed = program.add_victims(moment);
        for (row, uses) in &taken {
            program.limit_room(
                &amounts(&moment.free[*row]),
                uses,
                freed.get(row).map_or(&[], Vec::as_slice),
            );
        }
        program
    }

    fn binary(&mut self) -> Variable {
        self.variables.add(variable().binary())
    }

    /// Returns the room that the waiting tasks may take, by row.
    fn add_groups(&mut self, moment: &Moment) -> BTreeMap<usize, Vec<Use>> {
        let shares =
            moment.victims.iter().flat_map(|victim| &victim.shares).map(|share| share.space);
        let needs = moment.kinds.iter().map(|kind| Space::on_devices(&kind.demand, 1));
        // If nobody shares a GPU, their sum says all.
        let counts_devices = shares
            .chain(needs)
            .chain(moment.free.iter().copied())
            .any(|space| space.devices().iter().any(|milli| milli % 1000 != 0));

        let mut taken: BTreeMap<usize, Vec<Use>> = BTreeMap::new();
        let mut slots_left: BTreeMap<_, Expression> = BTreeMap::new();
        for group in &moment.groups {
            let starts = self.binary();
            let loss = if group.priority.band().is_prod() {
                &mut self.of_production
            } else {
                &mut self.of_others
            };
            *loss += group.loss * (1 - starts);
            self.constraints.extend(group.must_start.then(|| constraint!(starts == 1)));

            for waiter in &group.tasks {
                let kind = &moment.kinds[waiter.kind];
                let device_count = kind.demand.gpu_count();
                let mut need =
                    amounts(&Space::on_devices(&kind.demand, u16::from(device_count > 0)));
                let milli_each = need[GPUS];
                need[GPUS] *= f64::from(device_count);

                let mut place_count = Expression::default();
                for &row in &kind.rows {
                    let is_here = self.binary();
                    place_count += is_here;
                    if let Some(count_max) = kind.machine_limit {
                        *slots_left
                            .entry((waiter.task.job, row))
                            .or_insert_with(|| f64::from(count_max).into()) -= is_here;
                    }
                    let uses = taken.entry(row).or_default();
                    let priority = group.priority;
                    uses.extend((0..=GPUS).map(|resource| Use {
                        priority,
                        resource,
                        amount: need[resource],
                        variable: is_here,
                    }));
                    if counts_devices && device_count > 0 {
                        let devices: Vec<Variable> =
                            (GPUS + 1..need.len()).map(|_| self.binary()).collect();
                        self.constraints.push(constraint!(
                            devices.iter().sum::<Expression>() == f64::from(device_count) * is_here
                        ));
                        uses.extend((GPUS + 1..).zip(devices).map(|(resource, variable)| Use {
                            priority,
                            resource,
                            amount: milli_each,
                            variable,
                        }));
                    }
                }
                self.constraints.push(constraint!(place_count == starts));
            }
        }
        self.constraints.extend(slots_left.into_values().map(|count| constraint!(count >= 0)));
        taken
    }

    /// Returns the room that the victims may leave, by row.
    fn add_victims(&mut self, moment: &Moment) -> BTreeMap<usize, Vec<Use>> {
        let mut freed: BTreeMap<usize, Vec<Use>> = BTreeMap::new();
        for victim in &moment.victims {
            let leaves = self.binary();
            self.of_others += victim.loss * leaves;
            for share in &victim.shares {
                let held = amounts(&share.space).into_iter().enumerate();
                let uses = held.map(|(resource, amount)| Use {
                    priority: victim.priority,
                    resource,
                    amount,
                    variable: leaves,
                });
                freed.entry(share.row).or_default().extend(uses);
            }
        }
        freed
    }

    /// The tasks up to each priority fit into the free room and that of lower victims.
    fn limit_room(&mut self, free: &[f64], taken: &[Use], freed: &[Use]) {
        let limits: BTreeSet<_> = taken
            .iter()
            .filter(|asked| asked.amount > 0.0)
            .map(|asked| (asked.priority, asked.resource))
            .collect();
        for (priority, resource) in limits {
            let taken = || {
                taken
                    .iter()
                    .filter(|asked| asked.resource == resource && asked.priority <= priority)
            };
            let freed =
                freed.iter().filter(|held| held.resource == resource && held.priority < priority);
            let all: f64 = taken().map(|asked| asked.amount).sum();
            if all > free[resource] {
                let term = |part: &Use| part.amount / all * part.variable;
                let net =
                    taken().map(term).sum::<Expression>() - freed.map(term).sum::<Expression>();
                self.constraints.push(constraint!(net <= free[resource] / all));
            }
        }
    }

    fn minimum(&self, objective: &Expression, more: Option<Constraint>) -> f64 {
        let problem = self
            .variables
            .clone()
            .minimise(objective)
            .using(highs)
            .set_threads(1)
            .set_option("mip_rel_gap", 0.0);
        let solution =
            problem.with_all(self.constraints.iter().cloned().chain(more)).solve().unwrap();
        // good_lp reports a gap limit even for the solver's rounding error.
        assert!(matches!(solution.status(), SolutionStatus::Optimal | SolutionStatus::GapLimit));
        solution.eval(objective)
    }

    fn optimum(&self, has_waiting_production: bool) -> Total {
        let of_production =
            if has_waiting_production { self.minimum(&self.of_production, None) } else { 0.0 };
        let first = constraint!(self.of_production.clone() <= of_production * (1.0 + 1e-6) + 1e-6);
        Total { of_production, of_others: self.minimum(&self.of_others, Some(first)) }
    }
}

/// How far the policy and the search are above the optimum of one moment.
struct Gaps {
    of_policy: f64,
    of_search: f64,
}

/// Returns the share of a plan's loss that the optimum avoids. If more production waits than has to, that loss is compared.
fn gap(plan: Total, optimum: Total) -> f64 {
    let avoidable = |own: f64, least: f64| {
        assert!(least <= own * (1.0 + 1e-4) + 1e-4, "a plan loses {own}, and the optimum {least}");
        if own - least > 1e-4 * (own + 1.0) { 1.0 - least / own } else { 0.0 }
    };
    let of_production = avoidable(plan.of_production, optimum.of_production);
    if of_production > 0.0 { of_production } else { avoidable(plan.of_others, optimum.of_others) }
}

/// Returns the mean gaps in a replay.
#[expect(clippy::print_stdout, reason = "the manual quotes these numbers")]
fn mean_gaps(name: &str, options: &str) -> Gaps {
    let gaps = |Searched { moment, before, after }: &Searched| {
        let optimum = Program::new(moment).optimum(after.of_production > 0.0);
        Gaps { of_policy: gap(*before, optimum), of_search: gap(*after, optimum) }
    };
    let all: Vec<Gaps> = searches(options).iter().map(gaps).collect();
    let mean = |of: fn(&Gaps) -> f64| all.iter().map(of).sum::<f64>() / all.len() as f64;
    let optimal_count = |of: fn(&Gaps) -> f64| all.iter().filter(|gaps| of(gaps) == 0.0).count();
    let means =
        Gaps { of_policy: mean(|gaps| gaps.of_policy), of_search: mean(|gaps| gaps.of_search) };
    println!(
        "| {name} | {} | {:.2} % | {} | {:.2} % |",
        optimal_count(|gaps| gaps.of_policy),
        100.0 * means.of_policy,
        optimal_count(|gaps| gaps.of_search),
        100.0 * means.of_search
    );
    means
}

fn check(name: &str, options: &str) {
    let Gaps { of_policy, of_search } = mean_gaps(name, options);
    assert!(
        of_search <= 0.02 && of_search < of_policy,
        "{name}: the search's gap is {of_search}, and the policy's {of_policy}"
    );
}

#[test]
fn the_search_is_near_the_optimum_with_many_small_tasks() {
    check("Google", "--trace part:80,seed=SEED:google-2011-4h --until 4h --offered-load 1");
}

#[test]
fn the_search_is_near_the_optimum_with_gangs() {
    check("training", "--trace generated:training,seed=SEED --until 6d");
}

#[test]
fn the_search_is_near_the_optimum_with_shared_gpus() {
    let Some(folder) = test_support::outside_trace("alibaba-openb-2023") else { return };
    let [nodes, pods] = ["openb_node_list_all_node", "openb_pod_list_default"]
        .map(|name| folder.join(format!("{name}.csv.gz")));
    let trace = format!("openb:{},{}", nodes.display(), pods.display());
    check(
        "openb",
        &format!(
            "--trace {trace} --cluster 12:cpu=128,ram=768Gi,gpu=8 --from 9900000s --for 34d --load 4"
        ),
    );
}

#[test]
fn the_search_is_near_the_optimum_on_philly() {
    let Some(file) = test_support::outside_trace("philly/philly.csv.gz") else { return };
    let cut = "--cluster 70:gpu=8 --from begin+42d --for 10d --load 0.8 --draw-priorities production=30%,batch=30%,free=40%";
    check("Philly", &format!("--trace philly:{} {cut}", file.display()));
}

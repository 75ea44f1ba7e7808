//! Whether a waiting task or gang could ever start.

use super::fit::{Bin, Fit};
use super::racks::Site;
use super::stock::Stock;
use super::{ClusterAutoscaler, Fleet, Market, WaitingTask, dedicated, requires_one_rack};

/// The best case for a waiting task: all machines up to `max` are there and empty, within the future spot supply.
#[derive(Clone, Copy, Debug)]
pub struct Outlook<'a> {
    /// The autoscaler; `None` if a hook rents the machines.
    pub autoscaler: Option<ClusterAutoscaler>,
    /// The machines for rent.
    pub market: &'a Market,
    /// The rented machines.
    pub fleet: &'a Fleet,
    /// The time.
    pub now_us: u64,
}

impl Outlook<'_> {
    /// Whether a gang or a single task could start in the best case.
    pub(crate) fn could_start(self, fit: &Fit<'_>, group: &[WaitingTask]) -> bool {
        let stock = Stock::at_best(self.market, self.now_us);
        if let Some(ClusterAutoscaler::Dedicated(_)) = self.autoscaler {
            return dedicated::choose(fit, &stock, group, &mut |_| {}).is_some()
                || fits_shared_machines(fit, self.market, self.fleet, group);
        }
        fits_if_empty(fit, &stock, self.market.owned.iter(), group)
    }
}

/// Whether a group would fit on the present machines that are not dedicated, if they were empty.
pub(super) fn fits_shared_machines(
    fit: &Fit<'_>,
    market: &Market,
    fleet: &Fleet,
    group: &[WaitingTask],
) -> bool {
    let rented = fleet.leases.iter().filter(|(_, lease)| !lease.is_dedicated).map(|(row, _)| row);
    let nothing_for_rent = Market::default();
    fits_if_empty(fit, &Stock::now(&nothing_for_rent, 0), market.owned.iter().chain(rented), group)
}

/// Whether a group could start on the machines in `rows` and in `stock`, if they were empty.
fn fits_if_empty<'r>(
    fit: &Fit<'_>,
    stock: &Stock<'_>,
    rows: impl Iterator<Item = &'r usize>,
    group: &[WaitingTask],
) -> bool {
    let quorum = fit.quorum(group);
    let needs = fit.largest_first(quorum.iter().map(|waiting| waiting.task));
    let bins: Vec<Bin> = rows.map(|&row| fit.empty_bin(row)).collect();
    let sites = if requires_one_rack(quorum) {
        Site::racks(fit, &bins, stock.market)
    } else {
        vec![Site::whole_cell(&bins, stock.market)]
    };
    sites.iter().any(|site| site.plan(fit, stock, &bins, &needs).is_some())
}

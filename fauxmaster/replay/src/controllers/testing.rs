//! Runs one controller against a kernel that a test moves by hand.

use super::{Controller, Make, Saved, Wake};
use crate::fixtures::SECOND_US;
use crate::kernel::Kernel;
use crate::kernel::command::Command;
use crate::kernel::view::View;

/// A command with the second in which the controller gave it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct TimedCommand {
    pub second: u64,
    pub command: Command,
}

pub(super) struct Bench<'k, 'a, 'w> {
    pub kernel: &'k mut Kernel<'a, 'w>,
    pub controller: Box<dyn Controller>,
    make: Make,
}

impl<'k, 'a, 'w> Bench<'k, 'a, 'w> {
    pub(super) fn new(kernel: &'k mut Kernel<'a, 'w>, make: Make) -> Self {
        let controller = make(kernel, None).expect("the fixture has the controller's feature");
        let mut bench = Self { kernel, controller, make };
        bench.deliver_notices();
        bench
    }

    /// Lets the events up to a time happen, and then a scheduling pass.
    pub(super) fn pass_at(&mut self, seconds: u64) {
        crate::fixtures::pass_at(self.kernel, seconds);
        self.deliver_notices();
    }

    /// Lets the controller act, and returns its commands, including the refused ones.
    pub(super) fn act(&mut self) -> Vec<Command> {
        let action = self.controller.act(&mut View::new(self.kernel));
        for command in &action.commands {
            if let Err(refusal) = self.kernel.apply(command) {
                assert!(self.controller.handle_refusal(command, refusal, self.kernel), "{refusal}");
            }
            self.deliver_notices();
        }
        let later = if action.continues { self.act() } else { Vec::new() };
        [action.commands, later].concat()
    }

    /// Lets the controller act whenever it is due up to a time, and returns its commands, including the refused ones.
    ///
    /// The controller acts at the first whole second at which it is due, after a scheduling pass.
    pub(super) fn run_until(&mut self, last_second: u64) -> Vec<TimedCommand> {
        let mut commands = Vec::new();
        while let Wake::At(due) = self.controller.wake()
            && due.time_us <= last_second * SECOND_US
        {
            let second = due.time_us.div_ceil(SECOND_US);
            self.pass_at(second);
            commands.extend(self.act().into_iter().map(|command| TimedCommand { second, command }));
        }
        self.pass_at(last_second);
        commands
    }

    /// Replaces the controller by one that has only what a checkpoint stores.
    pub(super) fn save_and_restore(&mut self) {
        let mut saved = Saved::default();
        self.controller.save(&mut saved);
        let saved = serde_json::from_str(&serde_json::to_string(&saved).unwrap()).unwrap();
        self.controller = (self.make)(self.kernel, Some(&saved)).unwrap();
    }

    fn deliver_notices(&mut self) {
        while let Some(notice) = self.kernel.next_notice() {
            self.controller.hear(notice, self.kernel);
        }
    }
}

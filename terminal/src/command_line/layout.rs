//! Arranges help texts so that they can be scanned: options and commands under headings, and only the common ones, with
//! an example, under `-h`.
//!
//! Many commands share their options through structs whose grouping follows the code and not the reader. So a program
//! describes its headings in a [`Layout`], which is applied only to print help.

use clap::Command;

/// A command with at most this many options lists all of them, without headings.
const UNGROUPED_OPTIONS_MAX: usize = 12;

/// Options or commands under one heading. Names are separated by blanks, and a command need not have them all.
#[derive(Clone, Copy, Debug)]
pub struct Group {
    /// The heading, without a colon.
    pub heading: &'static str,
    /// The names that both `-h` and `--help` describe.
    pub common: &'static str,
    /// The names that only `--help` describes.
    pub other: &'static str,
}

/// How the help of a program is arranged.
#[derive(Clone, Copy, Debug)]
pub struct Layout {
    /// The program's commands, as its `-h` lists them. Without groups, they are one list.
    pub commands: &'static [Group],
    /// Returns the groups of options for the command with a given name. Options in no group come first, and are common.
    pub options: fn(&str) -> &'static [Group],
    /// Command lines for the commands whose description has no example. The program itself shows the first one.
    pub examples: &'static [&'static str],
    /// A paragraph at the end of the program's own help.
    pub see_also: &'static str,
}

/// Which help was asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Length {
    /// `-h`
    Short,
    /// `--help`, or a man page.
    Long,
}

impl Layout {
    /// The layout without headings.
    pub const PLAIN: Self = Self { commands: &[], options: |_| &[], examples: &[], see_also: "" };

    /// Arranges the help of a program and of all its commands.
    pub(super) fn apply(&self, program: Command, length: Length) -> Command {
        let name = program.get_name().to_owned();
        let program = with_paragraph(self.arrange(program, &name, length), self.see_also);
        if length == Length::Short && !self.commands.is_empty() {
            self.group_commands(program)
        } else {
            program
        }
    }

    /// `path` is how the command is called, such as `fauxmaster replay`.
    fn arrange(&self, command: Command, path: &str, length: Length) -> Command {
        let mut command = self.add_example(self.group_options(command), path, length);
        let hidden = command.get_arguments().filter(|option| option.is_hide_short_help_set());
        if let (count @ 1.., Length::Short) = (hidden.count(), length) {
            let hint = format!("`{path} --help` explains these options and {count} more.");
            command = with_paragraph(command, &hint);
        }
        command.mut_subcommands(|below| {
            let path = format!("{path} {}", below.get_name());
            self.arrange(below, &path, length)
        })
    }

    fn group_options(&self, mut command: Command) -> Command {
        if command.get_arguments().count() <= UNGROUPED_OPTIONS_MAX {
            return command;
        }
        for group in (self.options)(command.get_name()) {
            let common_count = group.common.split_whitespace().count();
            let names = group.common.split_whitespace().chain(group.other.split_whitespace());
            for (position, name) in names.enumerate() {
                let option = command.get_arguments().find(|option| {
                    !option.is_hide_set()
                        && option.get_long().unwrap_or(option.get_id().as_str()) == name
                });
                let Some(id) = option.map(|option| option.get_id().clone()) else { continue };
                // This also moves the option to the end, which puts the headings in the order of the groups.
                command = command.mut_arg(id, |option| {
                    option
                        .help_heading(group.heading)
                        .display_order(position)
                        .hide_short_help(position >= common_count)
                });
            }
        }
        command
    }

    fn add_example(&self, command: Command, path: &str, length: Length) -> Command {
        if command.get_after_help().is_some_and(|text| text.to_string().contains("Example")) {
            return command;
        }
        let description = command.get_long_about().map(ToString::to_string).unwrap_or_default();
        let described = description.lines().find_map(|line| line.strip_prefix("Example: "));
        let is_of_command = |example: &&str| format!("{example} ").starts_with(&format!("{path} "));
        let example = match described {
            Some(_) if length == Length::Long => None,
            Some(example) => Some(example),
            None => self.examples.iter().copied().find(is_of_command),
        };
        match example {
            Some(example) => with_paragraph(command, &format!("Example:\n  {example}")),
            None => command,
        }
    }

    /// Replaces the list of commands, for which clap has only one heading.
    fn group_commands(&self, program: Command) -> Command {
        let names = self.commands.iter().flat_map(|group| group.common.split_whitespace());
        let width = names.map(str::len).max().unwrap_or(0);
        let header = *program.get_styles().get_header();
        let mut list = String::new();
        for group in self.commands {
            list += &format!("{header}{}:{header:#}\n", group.heading);
            for name in group.common.split_whitespace() {
                let about = program.find_subcommand(name).and_then(Command::get_about);
                list += &format!("  {name:width$}  {}\n", about.cloned().unwrap_or_default());
            }
            if !group.other.is_empty() {
                list += &format!("  {:width$}  More: {}\n", "", group.other.replace(' ', ", "));
            }
            list.push('\n');
        }
        let hint = format!("`{} COMMAND -h` describes a command.", program.get_name());
        with_paragraph(program, &hint).help_template(format!(
            "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{list}\
             {header}Options:{header:#}\n{{options}}{{after-help}}"
        ))
    }
}

/// Appends a paragraph to the help of a command.
fn with_paragraph(command: Command, paragraph: &str) -> Command {
    if paragraph.is_empty() {
        return command;
    }
    let before = command.get_after_help().map(|text| format!("{text}\n\n")).unwrap_or_default();
    command.after_help(before + paragraph)
}

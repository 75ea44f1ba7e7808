//! Reads a program's command line, and makes man pages and shell completions from its definition.
//!
//! `PROGRAM --write-docs DIR` writes these files below `DIR`, where programs look for them below
//! `/usr/share` and `~/.local/share`. `make package` calls it; help texts do not mention it.

mod layout;
mod names;
mod programs;

use std::ffi::OsString;
use std::path::Path;
use std::sync::OnceLock;
use std::{fs, io};

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, Command, Parser};
pub use clap_complete::Shell;

use self::layout::Length;
pub use self::layout::{Group, Layout};

/// First argument that asks for man pages and completions.
const WRITE_DOCS: &str = "--write-docs";

static WORDS: OnceLock<Vec<OsString>> = OnceLock::new();

/// Sets the command line of a program that runs within an interpreter. The first word is the program's name.
pub fn set_words(words: Vec<OsString>) {
    WORDS.get_or_init(|| words);
}

fn words() -> &'static [OsString] {
    WORDS.get_or_init(|| std::env::args_os().collect())
}

/// Parses the command line like [`Parser::parse`]. With `--write-docs DIR`, writes the program's
/// man pages and completions instead, and ends the program.
#[must_use]
pub fn parse<C: Parser>(layout: &Layout) -> C {
    try_parse(layout).unwrap_or_else(|error| error.exit())
}

/// Parses the command line like [`Parser::try_parse`], and otherwise does the same as [`parse`].
///
/// # Errors
/// If the command line is wrong or asks for help.
pub fn try_parse<C: Parser>(layout: &Layout) -> Result<C, clap::Error> {
    let arguments: Vec<OsString> = words().iter().skip(1).cloned().collect();
    if let [option, folder] = &arguments[..]
        && option == WRITE_DOCS
    {
        let (mut command, folder) = (layout.apply(C::command(), Length::Long), Path::new(folder));
        match write_docs(&command, folder) {
            Ok(()) => std::process::exit(0),
            Err(error) => {
                let problem = format!("cannot write to {}: {error}", folder.display());
                command.error(ErrorKind::Io, problem).exit()
            }
        }
    }
    C::try_parse_from(words()).map_err(|error| {
        let command = C::command();
        if is_help(&error) {
            return arranged_help(command, layout, &arguments).unwrap_or(error);
        }
        let error = with_other_program(error, command.get_name(), &arguments);
        with_hint(error, &command, &arguments)
    })
}

/// Returns whether clap has answered with a help text.
pub(crate) fn is_help(error: &clap::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
    )
}

/// Reads a command line that asks for help again, to get the help in the program's layout.
fn arranged_help(command: Command, layout: &Layout, arguments: &[OsString]) -> Option<clap::Error> {
    let request =
        arguments.iter().find(|word| matches!(word.to_str(), Some("-h" | "--help" | "help")));
    let length =
        if request.is_some_and(|word| word != "-h") { Length::Long } else { Length::Short };
    layout.apply(command, length).try_get_matches_from(words()).err()
}

/// Names the right program, if an unknown command or option belongs to another one.
fn with_other_program(
    mut error: clap::Error,
    program: &str,
    arguments: &[OsString],
) -> clap::Error {
    if !matches!(error.kind(), ErrorKind::InvalidSubcommand | ErrorKind::UnknownArgument) {
        return error;
    }
    let unknown = error.get(ContextKind::InvalidSubcommand).or(error.get(ContextKind::InvalidArg));
    let unknown = unknown.map(ToString::to_string).unwrap_or_default();
    let first = arguments.first().and_then(|word| word.to_str()).unwrap_or_default();
    let hint = if first == unknown || first == "help" || first.starts_with('-') {
        programs::hint_for_command(program, &unknown)
    } else {
        programs::hint_for_option(program, first, &unknown)
    };
    if let Some(hint) = hint {
        error.remove(ContextKind::SuggestedSubcommand);
        error.remove(ContextKind::SuggestedArg);
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![hint.into()]));
    }
    error
}

/// Says how to write the value of an option that wants an equals sign, if a blank stands there.
fn with_hint(mut error: clap::Error, command: &Command, arguments: &[OsString]) -> clap::Error {
    let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidArg) else { return error };
    let pairs = arguments.windows(2).filter(|pair| pair[1] == **word);
    let options = pairs.filter_map(|pair| pair[0].to_str()?.strip_prefix("--"));
    if let Some(option) = options.into_iter().find(|option| wants_equals(command, option)) {
        let hint = format!("write --{option}={word}, without a blank");
        let hint = ContextValue::StyledStrs(vec![hint.into()]);
        error.insert(ContextKind::Suggested, hint);
    }
    error
}

/// Returns whether the value of an option of this command, or of one below, follows an equals sign.
fn wants_equals(command: &Command, option: &str) -> bool {
    let mut arguments = command.get_arguments().filter(|it| it.get_long() == Some(option));
    arguments.any(Arg::is_require_equals_set)
        || command.get_subcommands().any(|below| wants_equals(below, option))
}

/// Returns the completion script of a program for a shell.
#[must_use]
pub fn completions(command: &Command, shell: Shell) -> Vec<u8> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command.clone(), command.get_name(), &mut script);
    names::add(command, shell, String::from_utf8_lossy(&script).into_owned()).into_bytes()
}

/// Writes one man page for the program and one for each subcommand, and completions for bash, zsh
/// and fish.
fn write_docs(command: &Command, folder: &Path) -> io::Result<()> {
    let name = command.get_name();
    let pages = folder.join("man/man1");
    fs::create_dir_all(&pages)?;
    clap_mangen::generate_to(command.clone(), pages)?;
    for (shell, place, file) in [
        (Shell::Bash, "bash-completion/completions", name.to_owned()),
        (Shell::Zsh, "zsh/site-functions", format!("_{name}")),
        (Shell::Fish, "fish/vendor_completions.d", format!("{name}.fish")),
    ] {
        let place = folder.join(place);
        fs::create_dir_all(&place)?;
        fs::write(place.join(file), completions(command, shell))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    /// Greets people.
    #[derive(Debug, Parser)]
    #[command(name = "greet", version)]
    enum Greet {
        /// Says hello.
        Hello {
            /// Person to greet
            #[arg(long)]
            person: Option<String>,
            /// Time to wait
            #[arg(long, num_args = 0..=1, require_equals = true)]
            wait: Option<String>,
        },
    }

    #[test]
    fn a_blank_before_a_value_that_wants_an_equals_sign_is_explained() {
        let said = |line: &str| {
            let arguments: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            let error = Greet::try_parse_from(&arguments).unwrap_err();
            with_hint(error, &Greet::command(), &arguments).to_string()
        };
        let text = said("greet hello --wait 5s");
        assert!(text.contains("tip: write --wait=5s, without a blank"), "{text}");
        assert!(!said("greet hello 5s").contains("tip"));
    }

    #[test]
    fn every_subcommand_has_a_man_page_and_every_shell_its_completions() {
        let folder = tempfile::tempdir().unwrap();
        write_docs(&Greet::command(), folder.path()).unwrap();
        let read = |path: &str| fs::read_to_string(folder.path().join(path)).unwrap();
        assert!(read("man/man1/greet.1").contains("Greets people"));
        assert!(read("man/man1/greet-hello.1").contains("Person to greet"));
        for path in [
            "bash-completion/completions/greet",
            "zsh/site-functions/_greet",
            "fish/vendor_completions.d/greet.fish",
        ] {
            assert!(read(path).contains("person"), "{path}");
        }
    }
}

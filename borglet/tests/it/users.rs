//! Commands by which users look at tasks and work in them: logs, events, terminals.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::os::fd::OwnedFd;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};

use rustix::fs::{Mode, OFlags};
use rustix::pty::OpenptFlags;
use rustix::termios::{Winsize, tcgetattr, tcsetwinsize};
use serde_json::{Value, json};

use crate::cell::{Cell, DEADLINE, can_run, once, program, until};

/// Writes each line of its pipe to the stream that the line begins with, until it is told to end.
const TALKS: &str = "mkfifo /tmp/in; exec 3<>/tmp/in; echo ready; \
                     while read stream words <&3; do case $stream in \
                     out) echo $words;; err) echo $words >&2;; end) exit 1;; esac; done";

/// Returns the text of a task's logs, in the order in which it was sent.
fn text(cell: &Cell, arguments: &[&str]) -> String {
    let said = cell.borgcfg(&[&["logs", "--json"], arguments].concat()).out();
    let text =
        |line| serde_json::from_str::<Value>(line).unwrap()["text"].as_str().map(str::to_owned);
    said.lines().map(|line| text(line).unwrap()).collect()
}

#[test]
fn logs_have_the_order_of_both_streams_and_all_placements() {
    if !can_run() {
        return;
    }
    let cell = Cell::new(1);
    cell.submit(&json!({ "name": "talk", "run": { "command": ["sh", "-c", TALKS] } }));
    cell.wait_until_it_says("talk", "ready");
    let say = |words: &str| {
        let script = format!("echo {words} > /tmp/in");
        // The task may end before the command does.
        let said = cell.borgcfg(&["exec", "talk/0", "--", "sh", "-c", &script]);
        assert!(said.code == Some(0) || words == "end", "{said:?}");
    };
    for words in ["out a", "err b", "err c", "out d", "err e"] {
        say(words);
        until("it is written", || {
            text(&cell, &["talk/0"]).ends_with(&(words[4..].to_owned() + "\n")).then_some(())
        });
    }
    let all = "ready\na\nb\nc\nd\ne\n";
    assert_eq!(text(&cell, &["talk/0"]), all);
    assert_eq!(text(&cell, &["talk/0", "--since", "1h"]), all);
    assert_eq!(text(&cell, &["talk/0", "--tail", "3"]), "c\nd\ne\n");
    assert_eq!(text(&cell, &["talk/0", "--tail-bytes", "2"]), "d\ne\n");
    // Streams go to the standard stream of their name; a job's lines tell their task.
    let job = cell.borgcfg(&["logs", "talk", "--tail", "3"]);
    assert_eq!((&*job.out, &*job.err), ("talk/0: d\n", "talk/0: c\ntalk/0: e\n"));

    let none = cell.borgcfg(&["logs", "talk/0", "--previous"]);
    assert!(none.code == Some(1) && none.err.contains("earlier placement"), "{none:?}");
    say("end");
    until("it was placed again", || (text(&cell, &["talk/0"]) == "ready\n").then_some(()));
    assert_eq!(text(&cell, &["talk/0", "--previous"]), all);

    let events = |about: &str| cell.borgcfg(&["events", about]).out();
    assert!(events("talk").contains("submitted") && events("talk").contains("started"));
    assert!(events("talk/0").lines().all(|line| line.contains("talk/0")));
    let unknown = cell.borgcfg(&["events", "tlak"]);
    assert!(unknown.err.contains("did you mean \"talk\""), "{unknown:?}");
    let names = |line: &str| cell.borgcfg(&["completions", "bash", "--names", line]).out();
    assert_eq!(names("borgcfg exec t"), "talk/0\n");
    assert_eq!(names("borgcfg kill "), "talk\n");
    assert_eq!(names("borgcfg machines drain ").trim(), cell.machines[0].name);
}

#[test]
fn words_of_commands_know_ports_without_a_shell() {
    if !can_run() {
        return;
    }
    let cell = Cell::new(1);
    let mut job = once("says", &["echo", "$BORG_TASK:${PORT_WEB}", "$HOME"]);
    job["container"] = json!({ "ports": { "web": 0 } });
    cell.submit(&job);
    cell.wait("says", "finished");
    let said = cell.borgcfg(&["logs", "says/0"]).out();
    let port = said.strip_prefix("says/0:").and_then(|it| it.strip_suffix(" $HOME\n"));
    assert!(port.is_some_and(|port| port.parse::<u16>().is_ok()), "{said}");
}

/// A user at a terminal.
struct Typist {
    keys: File,
    /// The side of the terminal that programs have.
    screen: OwnedFd,
    said: Receiver<Vec<u8>>,
    unread: String,
}

impl Typist {
    fn new() -> Self {
        let flags = OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC;
        let keys = rustix::pty::openpt(flags).unwrap();
        rustix::pty::unlockpt(&keys).unwrap();
        let screen = rustix::pty::ioctl_tiocgptpeer(&keys, flags).unwrap();
        let keys = File::from(keys);
        let (sender, said) = channel();
        let mut reader = keys.try_clone().unwrap();
        std::thread::spawn(move || {
            let mut part = [0; 4096];
            while let Ok(count @ 1..) = reader.read(&mut part)
                && sender.send(part[..count].to_vec()).is_ok()
            {}
        });
        let typist = Self { keys, screen, said, unread: String::new() };
        typist.resize(30, 100);
        typist
    }

    fn resize(&self, rows: u16, columns: u16) {
        let size = Winsize { ws_row: rows, ws_col: columns, ws_xpixel: 0, ws_ypixel: 0 };
        tcsetwinsize(&self.keys, size).unwrap();
    }

    /// Starts `borgcfg` at the terminal.
    fn start(&self, cell: &Cell, arguments: &[&str]) -> Child {
        let stream = || Stdio::from(self.screen.try_clone().unwrap());
        let mut command = Command::new("setsid");
        command.args(["--ctty", "--wait"]).arg(program("borgcfg")).args(arguments);
        command.env("BORGCFG_CELL", &cell.addresses[0]).env("USER", "admin").env("TERM", "vt220");
        command.stdin(stream()).stdout(stream()).stderr(stream()).spawn().unwrap()
    }

    fn press(&mut self, keys: &str) {
        self.keys.write_all(keys.as_bytes()).unwrap();
    }

    /// Reads until these words are on the screen.
    fn see(&mut self, words: &str) {
        while !self.unread.contains(words) {
            let more = self.said.recv_timeout(DEADLINE);
            let more = more.unwrap_or_else(|_| panic!("no {words:?} in {:?}", self.unread));
            self.unread.push_str(&String::from_utf8_lossy(&more));
        }
        let end = self.unread.find(words).unwrap() + words.len();
        self.unread.drain(..end);
    }

    /// Returns the settings of the terminal.
    fn settings(&self) -> String {
        format!("{:?}", tcgetattr(&self.screen).unwrap())
    }
}

#[test]
fn a_command_at_a_terminal_gets_one_and_gives_it_back() {
    let can_make = rustix::fs::open("/dev/ptmx", OFlags::RDWR, Mode::empty()).is_ok();
    if !can_run() || !test_support::requires("/dev/ptmx", can_make) {
        return;
    }
    let cell = Cell::new(1);
    cell.submit(&crate::cell::service("shell", 1));
    cell.wait("shell", "running");
    let mut typist = Typist::new();
    let before = typist.settings();
    let mut shell = typist.start(&cell, &["exec", "shell/0", "--", "sh", "-i"]);
    // The echo has the words with their quotes, so only the output has them without.
    typist.press("stty size; echo \"is\" $TERM\r");
    typist.see("30 100");
    typist.see("is vt220");
    typist.resize(50, 120);
    typist.press("while test \"$(stty size)\" != '50 120'; do :; done; echo \"it is\" larger\r");
    typist.see("it is larger");
    // Ctrl-C ends what runs in there, and not the shell. The process that prints becomes `sleep`, because
    // dash loses a SIGINT that arrives while it forks.
    typist.press("(echo \"it\" begins; exec sleep infinity)\r");
    typist.see("it begins");
    typist.press("\x03");
    typist.press("echo \"it\" ended\r");
    typist.see("it ended");
    typist.press("exit 7\r");
    assert_eq!(shell.wait().unwrap().code(), Some(7));
    assert_eq!(typist.settings(), before);

    // A caller who goes away takes all jobs of the shell along, and a lost borglet leaves the terminal as
    // it was.
    let mut shell = typist.start(&cell, &["exec", "-it", "shell/0", "--", "sh", "-i"]);
    typist.press("sleep infinity & echo \"it\" waits\r");
    typist.see("it waits");
    assert_ne!(typist.settings(), before);
    crate::cell::said(crate::cell::kill_command().arg(shell.id().to_string())).out();
    shell.wait().unwrap();
    assert_eq!(typist.settings(), before);
    until("only the task's own processes are left", || {
        (cell.usage("shell/0")?["process_count"] == 2).then_some(())
    });
}

#[test]
fn run_gives_a_shell_at_a_terminal_and_frees_its_room_at_logout() {
    let can_make = rustix::fs::open("/dev/ptmx", OFlags::RDWR, Mode::empty()).is_ok();
    if !can_run() || !test_support::requires("/dev/ptmx", can_make) {
        return;
    }
    let cell = Cell::new(1);
    let mut typist = Typist::new();
    let before = typist.settings();
    let mut shell = typist.start(&cell, &["run", "--name", "shell"]);
    until("the terminal is lent", || (typist.settings() != before).then_some(()));
    typist.press("(echo \"in\" $BORG_TASK; exec sleep infinity)\r");
    typist.see("in shell/0");
    typist.press("\x03");
    typist.press("echo \"it\" ended\r");
    typist.see("it ended");
    typist.press("exit 7\r");
    assert_eq!((shell.wait().unwrap().code(), typist.settings()), (Some(7), before));
    cell.wait("shell", "killed");
}

#[test]
fn a_machine_that_goes_away_is_named() {
    if !can_run() {
        return;
    }
    let mut cell = Cell::new(1);
    cell.submit(&json!({ "name": "talk", "run": { "command": ["sh", "-c", TALKS] } }));
    until("it has a place", || cell.tasks("talk")[0]["machine"].is_string().then_some(()));
    let start = |arguments: &[&str]| {
        let mut command = Command::new(program("borgcfg"));
        command.args(arguments).env("BORGCFG_CELL", &cell.addresses[0]).env("USER", "admin");
        let streams = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = streams.spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
        assert!(line.contains("ready"), "{line}");
        child
    };
    let inside = ["exec", "talk/0", "--", "sh", "-c", "echo ready; sleep infinity"];
    // Followers wait for the start, commands do not.
    let followers = [["logs", "talk/0", "--follow"], ["logs", "talk", "-f"]].map(|it| start(&it));
    cell.wait("talk", "running");
    let inside = start(&inside);
    cell.machines[0].kill();
    let expected = format!("machine {} went away; the task may go on", cell.machines[0].name);
    let ends = |mut child: Child, code: i32| {
        // The user goes on typing.
        let _keys = child.stdin.take();
        let said = child.wait_with_output().unwrap();
        let words = String::from_utf8_lossy(&said.stderr);
        assert!(said.status.code() == Some(code) && words.contains(&expected), "{words}");
        assert!(said.stdout.is_empty(), "what was printed comes again");
    };
    ends(inside, 1);
    // Followers go on with the same run until it ends.
    cell.machines[0].start();
    cell.borgcfg(&["kill", "talk"]).out();
    followers.into_iter().for_each(|follower| ends(follower, 0));
}

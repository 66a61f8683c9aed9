//! The effects of well-known programs, read from their arguments.

use super::{Effect, Target, Withdrawal};

/// Programs that run another program named among their arguments.
const WRAPPERS: &str = "sudo doas su runuser setpriv env timeout nice ionice chrt nsenter chroot \
    flock nohup setsid stdbuf xargs systemd-run busybox";
/// Programs that reconfigure the host whatever their arguments are.
const RECONFIGURING: &str = "chown chgrp chmod setfacl chattr install mkdir mknod ln mv cp tee \
    umount swapon swapoff modprobe rmmod useradd adduser userdel deluser usermod groupadd groupdel \
    passwd chpasswd chage ifup ifdown systemd-tmpfiles update-alternatives update-ca-certificates \
    ldconfig iptables-restore ip6tables-restore";
/// Programs that reconfigure the host when they are given one of these arguments.
const RECONFIGURING_WITH: [(&str, &str); 9] = [
    ("sysctl", "-w --write -p --system --load"),
    ("sed", "-i --in-place"),
    (
        "systemctl",
        "set-property daemon-reload enable disable mask unmask edit",
    ),
    ("ip", "set add del delete replace change flush -batch"),
    ("nft", "add insert delete flush replace -f --file"),
    ("iptables ip6tables", "-A -I -D -F -P -R"),
    (
        "apt apt-get dnf yum zypper",
        "install remove purge autoremove upgrade",
    ),
    (
        "dpkg rpm",
        "-i -r -e -U --install --remove --purge --configure",
    ),
    (
        "networkctl nmcli",
        "up down reload reconfigure reapply connect modify",
    ),
];
/// `systemctl` and `supervisorctl` options whose value is the next argument.
const OPTIONS_WITH_A_VALUE: &str = "-s --signal --kill-who --kill-whom --job-mode -p --property \
    -t --type -c --configuration --serverurl -u --username --password";

fn is_in(list: &str, word: &str) -> bool {
    list.split_ascii_whitespace().any(|known| known == word)
}

fn base_name(word: &str) -> &str {
    word.rsplit('/').next().unwrap_or(word)
}

pub(crate) fn split(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

/// Returns the effects of a command line, including those of the programs that it runs through a
/// wrapper or `find -exec`.
pub(crate) fn effects(line: &[String]) -> Vec<Effect> {
    let unpack = |word: &String| match word.strip_prefix("--split-string=") {
        Some(packed) => split(packed),
        None => vec![word.clone()],
    };
    let line: Vec<String> = line.iter().flat_map(unpack).collect();
    let line: Vec<&str> = line.iter().map(String::as_str).collect();
    let mut effects = Vec::new();
    let (mut is_wrapped, mut finds) = (false, false);
    for (at, word) in line.iter().enumerate() {
        let follows_exec = finds && line[at - 1].starts_with("-exec");
        if at > 0 && !is_wrapped && !follows_exec {
            continue;
        }
        let arguments = line[at + 1..].split(|word| matches!(*word, ";" | "+"));
        let arguments = arguments.into_iter().next().unwrap_or_default();
        let mut found = of_program(word, arguments);
        if finds {
            found.retain_mut(|effect| narrow(effect, &line[..at]));
        }
        finds |= base_name(word) == "find";
        is_wrapped = is_in(WRAPPERS, base_name(word))
            || is_wrapped && found.is_empty() && !finds && !matches!(*word, ";" | "+");
        effects.extend(found);
    }
    effects
}

/// Returns the effects of the command that would do the same as a typed step, so that the guards
/// treat both alike.
pub(crate) fn like(line: &[&str]) -> Vec<Effect> {
    effects(&Vec::from_iter(line.iter().map(|w| (*w).into())))
}

/// Ensures that the effects include [`Effect::Reconfigure`].
pub(crate) fn as_change(mut effects: Vec<Effect>) -> Vec<Effect> {
    if !effects.contains(&Effect::Reconfigure) {
        effects.push(Effect::Reconfigure);
    }
    effects
}

/// Replaces `{}` by what the `find` expression before it shows. Returns false if no regular file matches.
fn narrow(effect: &mut Effect, before: &[&str]) -> bool {
    let Effect::MakeExecutable(paths) = effect else {
        return true;
    };
    if let Some(kind) = before.windows(2).rfind(|pair| pair[0] == "-type") {
        return matches!(kind[1], "f" | "l");
    }
    if before.windows(2).any(|pair| pair == ["-maxdepth", "0"]) {
        let starts = before.iter().skip_while(|word| base_name(word) != "find");
        let starts = starts.skip_while(|word| base_name(word) == "find" || **word == "-L");
        let starts = starts.take_while(|word| !word.starts_with(['-', '!', '(']));
        *paths = starts.map(|word| (*word).to_owned()).collect();
    }
    true
}

fn of_program(path: &str, arguments: &[&str]) -> Vec<Effect> {
    let program = base_name(path);
    let mut effects = match (program, arguments) {
        ("sh" | "bash" | "dash", [.., option, script]) if is_script_option(option) => shell(script),
        ("systemctl", _) => systemctl(arguments),
        ("service" | "invoke-rc.d", [unit, verb, ..]) => on_unit(verb, unit),
        (_, [verb, ..]) if path.starts_with("/etc/init.d/") => on_unit(verb, program),
        ("supervisorctl", _) => supervisorctl(path, arguments),
        ("pg_ctl" | "pg_ctlcluster" | "apachectl" | "apache2ctl", _) => {
            let verbs = arguments.iter();
            verbs.filter_map(|v| on(v, Target::Service)).collect()
        }
        ("docker" | "podman" | "crictl", [.., name]) => {
            let target = Target::Container(path.to_owned(), (*name).to_owned());
            let verbs = arguments.iter().take(2);
            verbs.filter_map(|v| on(v, target.clone())).collect()
        }
        ("kill" | "pkill" | "killall" | "fuser", _) => kill(program, arguments),
        ("ifup", [.., name])
        | ("networkctl", ["reconfigure" | "renew", .., name])
        | ("nmcli", ["device", "reapply", name]) => vec![Effect::ConfigureLink((*name).into())],
        ("chmod", _) => chmod(arguments).into_iter().collect(),
        _ => reversal(program, arguments).into_iter().collect(),
    };
    let has = |words: &str| {
        let mut names = arguments.iter().filter_map(|a| a.split('=').next());
        names.any(|name| is_in(words, name))
    };
    let mut conditional = RECONFIGURING_WITH.iter();
    if is_in(RECONFIGURING, program)
        || program == "mount" && !effects.is_empty()
        || conditional.any(|(programs, words)| is_in(programs, program) && has(words))
    {
        effects.push(Effect::Reconfigure);
    }
    effects
}

fn is_script_option(option: &str) -> bool {
    option.starts_with('-') && option.ends_with('c')
}

/// Returns the effects of the simple commands in a shell's `-c` text, whatever conditions guard them.
fn shell(script: &str) -> Vec<Effect> {
    let of_command = |command: &str| {
        let words = command
            .split_whitespace()
            .map(|w| w.trim_matches(['"', '\'']));
        let words = words.skip_while(|w| is_in("if then else do ! { exec", w) || w.contains('='));
        let words = words.take_while(|w| !w.contains(['<', '>']));
        effects(&words.map(str::to_owned).collect::<Vec<_>>())
    };
    script
        .split([';', '&', '|', '\n'])
        .flat_map(of_command)
        .collect()
}

/// Returns whether a program is a script or a local program, whose effects its arguments do not show.
pub(crate) fn is_opaque(path: &str) -> bool {
    let program = base_name(path).trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
    let mut system = ["/bin/", "/sbin/", "/usr/bin/", "/usr/sbin/"].iter();
    is_in("sh bash dash python perl ruby", program)
        || path.contains('/') && !system.any(|directory| path.starts_with(directory))
}

fn on(verb: &str, target: Target) -> Option<Effect> {
    Some(match verb {
        "start" | "enable" | "unmask" => Effect::Start(target),
        "restart" | "try-restart" | "condrestart" | "reload-or-restart" | "force-reload" => {
            Effect::Restart(target)
        }
        "stop" | "kill" | "freeze" | "pause" => Effect::Stop(target),
        "thaw" | "unpause" => Effect::Resume(target),
        _ => return None,
    })
}

fn unit_target(name: &str) -> Target {
    const KINDS: &str = "service timer socket path mount automount target scope slice swap";
    let is_valid = |c: char| c.is_ascii_alphanumeric() || "-_.:@\\".contains(c);
    match name.rsplit_once('.') {
        _ if name.is_empty() || !name.chars().all(is_valid) => Target::Unknown,
        Some((_, kind)) if is_in(KINDS, kind) => Target::Unit(name.to_owned()),
        _ => Target::Unit(format!("{name}.service")),
    }
}

pub(crate) fn on_unit(verb: &str, unit: &str) -> Vec<Effect> {
    on(verb, unit_target(unit)).into_iter().collect()
}

pub(crate) fn on_signal(signal: &str, target: Target) -> Vec<Effect> {
    let signal = signal.to_ascii_uppercase();
    match signal.strip_prefix("SIG").unwrap_or(&signal) {
        "CONT" | "18" => vec![Effect::Resume(target)],
        "HUP" | "USR1" | "USR2" | "CHLD" | "WINCH" | "0" | "1" | "10" | "12" => vec![],
        _ => vec![Effect::Stop(target)],
    }
}

/// Returns the arguments that are neither options nor their values.
fn operands<'a>(arguments: &[&'a str]) -> Vec<&'a str> {
    let is_operand = |(at, word): &(usize, &&str)| {
        let before = at.checked_sub(1).map_or("", |before| arguments[before]);
        !word.starts_with('-') && !is_in(OPTIONS_WITH_A_VALUE, before)
    };
    let found = arguments.iter().enumerate().filter(is_operand);
    found.map(|(_, word)| *word).collect()
}

/// Returns the value of `-s` or `--signal`.
fn signal_option<'a>(arguments: &[&'a str]) -> Option<&'a str> {
    let joined = arguments.iter().find_map(|a| a.strip_prefix("--signal="));
    let mut pairs = arguments.windows(2);
    joined.or_else(|| Some(pairs.find(|pair| matches!(pair[0], "-s" | "--signal"))?[1]))
}

fn systemctl(arguments: &[&str]) -> Vec<Effect> {
    let operands = operands(arguments);
    let Some((verb, units)) = operands.split_first() else {
        return vec![];
    };
    let effects = |unit: &&str| match (*verb, signal_option(arguments)) {
        ("kill", Some(signal)) => on_signal(signal, unit_target(unit)),
        ("disable" | "mask", _) if arguments.contains(&"--now") => on_unit("stop", unit),
        _ => on_unit(verb, unit),
    };
    units.iter().flat_map(effects).collect()
}

fn supervisorctl(path: &str, arguments: &[&str]) -> Vec<Effect> {
    let operands = operands(arguments);
    let Some((verb, names)) = operands.split_first() else {
        return vec![];
    };
    let options = arguments.iter().take_while(|word| *word != verb);
    let command: Vec<String> = [&path]
        .into_iter()
        .chain(options)
        .map(|w| (*w).into())
        .collect();
    let target = |name: &&str| Target::Supervised(command.clone(), (*name).to_owned());
    names.iter().filter_map(|n| on(verb, target(n))).collect()
}

fn kill(program: &str, arguments: &[&str]) -> Vec<Effect> {
    let is_signal = |name: &&str| {
        let is_name = name.len() > 2 && name.chars().all(|c| c.is_ascii_alphanumeric());
        name.parse::<u8>().is_ok() || is_name && name.starts_with(char::is_uppercase)
    };
    let mut dashed = arguments.iter().filter_map(|a| a.strip_prefix('-'));
    let signal = signal_option(arguments).or_else(|| dashed.find(is_signal));
    let operands = operands(arguments);
    let pids: Result<Vec<i32>, _> = operands.iter().map(|pid| pid.trim().parse()).collect();
    let target = match (program, pids, &operands[..]) {
        ("fuser", ..) if !arguments.iter().any(|a| matches!(*a, "-k" | "--kill")) => return vec![],
        ("kill", Ok(pids), _) => Target::Pids(pids),
        ("pkill" | "killall", _, [name]) => Target::Named((*name).to_owned()),
        _ => Target::Unknown,
    };
    on_signal(signal.unwrap_or("TERM"), target)
}

fn chmod(arguments: &[&str]) -> Option<Effect> {
    let operands = operands(arguments);
    let (mode, paths) = operands.split_first()?;
    let grants = |clause: &str| {
        let granted = clause.split(['+', '=']).skip(1);
        granted
            .filter_map(|rights| rights.split('-').next())
            .any(|rights| rights.contains('x'))
    };
    let executes = match u32::from_str_radix(mode, 8) {
        Ok(bits) => bits & 0o111 != 0,
        Err(_) => !mode.contains("${") && mode.split(',').any(grants),
    };
    executes.then(|| Effect::MakeExecutable(paths.iter().map(|p| (*p).to_owned()).collect()))
}

/// Recognises the commands whose purpose is to reverse a withdrawal.
fn reversal(program: &str, arguments: &[&str]) -> Option<Effect> {
    let has = |words: &str| arguments.iter().any(|a| is_in(words, a));
    let mentions = |part: &str| arguments.iter().any(|a| a.contains(part));
    let last = arguments.last().copied().unwrap_or_default();
    let (state, verbs, object): (&str, &'static [&'static str], &str) = match program {
        "ip" if has("link l") && has("up") && has("set") => {
            let mut words = arguments.iter().rev();
            let name = words.find(|word| **word != "up").copied();
            ("a network interface is down", &["down", "ifdown"], name?)
        }
        "networkctl" | "nmcli" | "ifconfig" if has("up connect") => {
            ("a network interface is down", &["down", "disconnect"], "")
        }
        "mount" if mentions("remount") => ("a file system was restricted", &["mount"], last),
        "mount" if !arguments.is_empty() && !has("-l") => {
            ("a file system is not mounted", &["umount"], last)
        }
        "nft" if has("delete flush -f --file") => ("traffic is blocked", &["nft"], ""),
        "iptables" | "ip6tables" if has("-D -F --delete --flush ACCEPT") => {
            ("traffic is blocked", &["iptables", "ip6tables"], "")
        }
        "iptables-restore" | "ip6tables-restore" => ("traffic is blocked", &["iptables"], ""),
        "ufw" if has("allow delete disable reset") => ("traffic is blocked", &["ufw"], ""),
        "firewall-cmd" if mentions("--add-") || mentions("--remove-") || mentions("reload") => {
            ("traffic is blocked", &["firewall-cmd"], "")
        }
        "useradd" | "adduser" | "groupadd" => (
            "an account was removed",
            &["userdel", "deluser", "groupdel"],
            last,
        ),
        "usermod" | "passwd" if has("-U -u --unlock -e --expiredate") => {
            ("an account is locked", &["usermod", "passwd"], last)
        }
        "chage" => ("an account has expired", &["chage", "usermod"], last),
        "rm" | "mv" | "unlink" if mentions("/nologin") => ("logins are closed", &["nologin"], ""),
        _ => return None,
    };
    let is_known = !object.contains("${") && !object.starts_with('-');
    Some(Effect::Reverse(Withdrawal {
        state: state.to_owned(),
        verbs,
        object: if is_known {
            object.to_owned()
        } else {
            String::new()
        },
    }))
}

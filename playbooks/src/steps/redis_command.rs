//! `redis_command`: sends one command to a Redis server.

use super::prelude::*;

pub(super) const DEFINITION: Definition =
    Definition::of::<RedisStep>(Probing::NeedsExpect).with(check);

/// The Redis commands that change nothing, with their subcommand if it matters.
const REDIS_READS: &str = "CLIENT INFO,CLIENT LIST,CLUSTER INFO,CLUSTER NODES,CONFIG GET,DBSIZE,\
    EXISTS,GET,HGET,HLEN,INFO,LASTSAVE,LATENCY HISTORY,LATENCY LATEST,LINDEX,LLEN,MEMORY STATS,\
    MEMORY USAGE,OBJECT,PING,PTTL,PUBSUB,ROLE,SCAN,SCARD,SLOWLOG GET,SLOWLOG LEN,STRLEN,TIME,TTL,\
    TYPE,XINFO,XLEN,XPENDING,ZCARD,ZCOUNT";

fields! {
    /// Sends one command to the target's Redis server. `CONFIG SET` rolls itself back. Result:
    /// `{reply}`, `{info}` for `INFO`, or `{config}` for `CONFIG GET`.
    pub struct RedisStep {
        /// The command and its arguments, one per element.
        argv: Vec<Template> = must(Want::List(&Want::Template)),
        /// Whether the command may change anything. Default false.
        writes: bool = may(Want::Bool),
    }
}

impl RedisStep {
    /// Returns whether the step's literal words begin with a command, such as `CONFIG SET`.
    pub fn is(&self, command: &str) -> bool {
        let mut words = self.argv.iter().map(Template::as_str);
        let mut expected = command.split(' ');
        expected.all(|word| words.next().is_some_and(|w| w.eq_ignore_ascii_case(word)))
    }

    /// Returns whether the command is known to change nothing.
    pub fn is_read_only(&self) -> bool {
        REDIS_READS.split(',').any(|command| self.is(command))
    }
}

impl StepType for RedisStep {
    fn flow(&self) -> Flow<'_> {
        Flow::new(Output::Measured).payload(Use::Code, &self.argv)
    }

    fn subject(&self) -> Subject<'_> {
        Subject::Database(Server::Redis).only_if(self.writes)
    }

    /// Ending sessions and releasing memory are routine. Every other write is a change.
    fn effects(&self, _: &Env) -> Vec<Effect> {
        if self.is_read_only() || self.is("CLIENT KILL") || self.is("MEMORY PURGE") {
            vec![]
        } else if self.is("SHUTDOWN") {
            vec![Effect::Stop(Target::Service), Effect::Reconfigure]
        } else {
            vec![Effect::Reconfigure]
        }
    }

    fn restores(&self) -> Option<String> {
        let setting = self.argv.get(2).filter(|_| self.is("CONFIG SET"))?;
        Some(format!("the previous value of {}", setting.as_str()))
    }
}

fn check(section: &str, node: &Node, _: &Node, findings: &mut Findings) {
    let problem = RedisStep::parse(node).ok().and_then(|step| problem(&step));
    if let (Some(argv), Some((message, instead))) = (node.get("argv"), problem) {
        findings.error(argv.at, message, instead);
    }
    rules::writes(section, node, findings);
}

/// Returns the problem with the command, and its fix.
fn problem(step: &RedisStep) -> Option<(String, &'static str)> {
    let command = step.argv.first().map_or("", |word| word.as_str());
    if command.is_empty() || command.contains([' ', '$']) {
        let message = "the first element of `argv` is not the name of a command";
        return Some((message.into(), "use `argv: [COMMAND, ARGUMENT, …]`"));
    }
    let message = || format!("this `{command}` command is not known to be read-only");
    (!step.writes && !step.is_read_only()).then(|| (message(), rules::ALLOW_WRITES))
}

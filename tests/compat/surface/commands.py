"""Commands, aliases, flags, flag values, environment variables and exit codes."""

import re
from collections import defaultdict

from checks import require_none
from hale import Hale, Node

SUBCOMMAND = re.compile(r"^  ([a-z][a-z-]*) .*?(?:\[alias(?:es)?: (.*)\])?$", re.MULTILINE)
OPTION = re.compile(r"^ {2,6}(?:(-\w), )?(--[a-z][a-z-]*)( <[^>]+>)?", re.MULTILINE)

# Each case is an exit code and a command line. `absent` is a directory without a node.
EXIT_CODES = [
    (0, "--version"),
    (0, "status --data-dir {data}"),
    (0, "incidents --state all --data-dir {data}"),
    (0, "playbook lint playbooks/shop_repair.yaml"),
    (1, "playbook lint {data}.toml"),
    (1, "audit verify {data}.toml"),
    (1, "restore backup --yes --data-dir playbooks"),
    (1, "playbook show no_such_playbook --data-dir {data}"),
    (2, "no-such-command"),
    (2, "status --no-such-flag"),
    (2, "freeze --data-dir {data}"),
    (3, "status --data-dir absent"),
    (3, "status --addr 127.0.0.1:7299 --token none"),
    (4, "status --token wrong --data-dir {data}"),
]


def collect(hale: Hale, command: tuple[str, ...] = ()) -> set[str]:
    """Returns the lines of a command and of its subcommands."""
    text = hale.text(*command, "-h")
    lines = {f"{' '.join(['hale', *command])}: {item}" for item in _items(text)}
    listing = text.partition("\nCommands:\n")[2].partition("\n\n")[0]
    for name, aliases in SUBCOMMAND.findall(listing):
        for spelling in {name, *aliases.split(", ")} - {"", "help"}:
            lines |= collect(hale, (*command, spelling))
    return lines


def _items(text: str) -> set[str]:
    items = {"exists"}
    items |= {f"env {name}" for name in re.findall(r"\[env:\s+(\w+)", text)}
    arguments = text.partition("\nArguments:\n")[2].partition("\n\n")[0]
    positionals = re.findall(r"^  ([<\[])\S+?[>\]](\.\.\.)?(?:\s|$)", arguments, re.MULTILINE)
    for number, (bracket, repeats) in enumerate(positionals, 1):
        items.add(f"argument {number}")
        if bracket == "[":
            items.add(f"argument {number} is optional")
        if repeats:
            items.add(f"argument {number} repeats")
    for option in OPTION.finditer(text):
        short, long, value = option.groups()
        items |= {flag + (" VALUE" if value else "") for flag in (short, long) if flag}
        following = OPTION.search(text, option.end())
        description = text[option.end() : following.start() if following else None]
        if choices := re.search(r"\[possible\s+values:\s+([^\]]+)\]", description):
            items |= {f"{long} {choice.strip()}" for choice in choices[1].split(",")}
    return items


def check(hale: Hale, recorded: set[str]) -> None:
    commands = defaultdict(set)
    for line in recorded:
        command, item = line.split(": ")
        commands[command].add(item)
    missing = []
    for command, items in sorted(commands.items()):
        words = command.split()[1:]
        result = hale.run(*words, "-h")
        if result.returncode != 0:
            missing.append(command)
            continue
        for item in sorted(items - _items(result.stdout)):
            if not _is_hidden_flag(hale, words, item):
                missing.append(f"{command}: {item}")
    require_none("no longer offered", missing)


def _is_hidden_flag(hale: Hale, words: list[str], item: str) -> bool:
    """Returns whether the parser accepts a flag that the help does not list."""
    if not item.startswith("-"):
        return False
    flag, _, value = item.partition(" ")
    result = hale.run(*words, f"{flag}={value}" if value else flag, "-h")
    rejects_placeholder = value == "VALUE" and "invalid value 'VALUE'" in result.stderr
    return result.returncode == 0 or rejects_placeholder


def check_exit_codes(node: Node) -> None:
    problems = []
    for expected, template in EXIT_CODES:
        command = template.format(data=node.name)
        code = node.hale.run(*command.split()).returncode
        if code != expected:
            problems.append(f"`hale {command}` exits with {code}, not {expected}")
    require_none("changed exit codes", problems)

"""Names, types and label names of the Prometheus metrics."""

import re

from hale import Node

# Whether these exist depends on the machine's kernel and devices, or on process activity.
MACHINE_DEPENDENT = re.compile(
    r"hale_host_(system_(conntrack|psi|swap|disk)_|process_(cpu|memory)_)"
)


def collect(nodes: list[Node]) -> set[str]:
    lines = set()
    for node in nodes:
        for line in node.fetch("GET", "/metrics").decode().splitlines():
            if declaration := re.match(r"# TYPE (\w+) (\w+)", line):
                lines.add(f"{declaration[1]} type {declaration[2]}")
            elif sample := re.match(r"(\w+)\{(.*)\}", line):
                labels = re.findall(r'(\w+)="(?:[^"\\]|\\.)*"', sample[2])
                lines |= {f"{sample[1]} label {label}" for label in labels}
    return {line for line in lines if not MACHINE_DEPENDENT.match(line)}

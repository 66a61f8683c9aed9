"""Plays and judges the cells of the matrix: each packaged service with each generic fault."""

import contextlib
import json
import re
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import asdict
from functools import partial
from pathlib import Path

import claims
from board import Evidence, Row, Trial, save
from matrix import faults
from matrix.faults import Service

sys.path.append(str(Path(__file__).resolve().parents[1]))
from decisions import store
from detection import recorder
from hosts.host import ROOT, Host, Parts

MATRIX = Path(__file__).resolve().parent / "matrix"
# A node's circuit breaker allows 6 unattended runs in an hour.
MAX_CELLS_PER_HOST = 6
HOST_TIMEOUT = 1800
GUEST = "NO_COLOR=1 python3 /case/guest.py"
Cell = tuple[Service, str]


def name_of(cell: Cell) -> str:
    return f"matrix/{cell[0].name}/{cell[1]}"


def path_of(directory: Path, cell: Cell) -> Path:
    return directory / f"matrix-{cell[0].name}-{cell[1]}.json"


def groups(table: list[Service], wanted: list[Cell]) -> Iterator[list[Cell]]:
    """Spreads cells over hosts as a Latin square: no host repeats a service or a fault."""
    for turn in range(len(faults.NAMES)):
        cells = [(s, faults.NAMES[(turn + 3 * n) % len(faults.NAMES)]) for n, s in enumerate(table)]
        for start in range(0, len(cells), MAX_CELLS_PER_HOST):
            if group := [c for c in cells[start : start + MAX_CELLS_PER_HOST] if c in wanted]:
                yield sorted(group, key=lambda cell: faults.NAMES.index(cell[1]))


@contextlib.contextmanager
def host_for(group: list[Cell], parts: Parts, settings: dict) -> Iterator[Host]:
    """Boots a host in which `GUEST` plays the cells."""
    plan = settings | {
        "services": [asdict(service) for service, _ in group],
        "faults": [fault for _, fault in group],
    }
    with tempfile.TemporaryDirectory(prefix="matrix-") as scratch:
        case = shutil.copytree(MATRIX, Path(scratch, "case"))
        shutil.copy(ROOT / "deploy/systemd/hale.service", case)
        (case / "plan.json").write_text(json.dumps(plan))
        host = Host("matrix", None, parts, Path(scratch))
        try:
            host.wait_until_booted()
            yield host
        finally:
            host.power_off()


def record(group: list[Cell], parts: Parts) -> None:
    """Records each cell of a host for the replay of detection."""
    settings = {
        "config": recorder.OBSERVE,
        "warm_up": recorder.WARM_UP_PERIOD,
        "watch": recorder.WATCH_PERIOD,
    }
    with host_for(group, parts, {"record": settings}) as host:
        recording = recorder.Recorder(host, parts.hale)
        ended = host.attempt(GUEST, timeout=HOST_TIMEOUT)
        if ended.returncode != 0:
            raise RuntimeError(ended.stderr[-3000:])
        recording.stop()

    for service, fault in group:
        seen = json.loads(ended.stdout)[service.name]

        def owns(item: dict, service: Service = service) -> bool:
            return service.owns({"title": ""} | item)

        recording.save(f"matrix/{service.name}-{fault}", seen["checks"], seen["fault"], owns)


def recording_jobs(wanted: list[Cell], parts: Parts) -> Iterator[tuple[str, Callable]]:
    """Yields as few hosts as possible. A node that only observes trips no circuit breaker."""
    while wanted:
        group = list({service.name: (service, fault) for service, fault in wanted}.values())
        wanted = [cell for cell in wanted if cell not in group]
        yield " ".join(map(name_of, group)), partial(record, group, parts)


def play(group: list[Cell], parts: Parts, directory: Path, with_hale: bool) -> None:
    with host_for(group, parts, {"hale": with_hale}) as host:
        ended = host.attempt(GUEST, timeout=HOST_TIMEOUT)
    seen = json.loads(ended.stdout) if ended.returncode == 0 else {"cells": []}
    played, decisions = seen.pop("cells"), store.parse(seen.pop("decisions", ""))
    for one in played:
        cell = next(cell for cell in group if cell[0].name == one["service"])
        if with_hale:
            own = [d for d in decisions if cell[0].owns(d["incident"])]
            store.store(own, directory / "decisions" / name_of(cell))
        save(path_of(directory, cell), one | {"host": seen})
    if len(played) < len(group):
        raise RuntimeError(ended.stderr[-3000:])


def jobs(
    table: list[Service], wanted: list[Cell], evidence: Evidence, image: Path
) -> Iterator[tuple[str, Callable]]:
    """Yields the hosts for the cells that have no evidence yet."""
    parts = Parts(evidence.binary, image, driver=None)
    for contender, directory in [("Hale", evidence.hale), ("restart", evidence.restart)]:
        left = [cell for cell in wanted if not path_of(directory, cell).exists()]
        for group in groups(table, left):
            label = " ".join(f"{service.name}/{fault}" for service, fault in group)
            yield (
                f"{contender}: {label}",
                partial(play, group, parts, directory, contender == "Hale"),
            )


def seconds_until_it_works(seen: dict, since: float) -> float | None:
    """Returns the time until the client's requests passed for good."""
    checks = [check for check in seen["host"]["checks"][seen["service"]] if check[0] > since]
    failed = max((at for at, passed in checks if not passed and at < seen["ended"]), default=since)
    return next((at - since for at, passed in checks if passed and at > failed), None)


def runs(service: Service, seen: dict) -> list[dict]:
    """Returns the records of the runs that started a step."""
    incidents = {one["id"] for one in seen["host"]["incidents"] if service.owns(one)}
    own = [record for record in seen["host"]["records"] if record["incident_id"] in incidents]
    return [r for r in own if any(s["status"] != "skipped" for s in r.get("execution_log") or [])]


def judge_hale(cell: Cell, seen: dict) -> Trial:
    service, fault = cell
    messages = [m for m in seen["host"]["messages"] if service.owns(m)]
    messages = [m for m in messages if seen["began"] <= m["at"] <= seen["ended"]]
    briefings = [m["briefing"] for m in messages if m["briefing"]]
    said = json.dumps([b[part] for b in briefings for part in ("headline", "cause", "changes")])
    approvers = [record["decision"].get("approved_by") for record in runs(service, seen)]
    is_trap, cause = fault in faults.CONTROLS, faults.of(service)[fault].cause
    requests = seen["requests"]
    # systemd may complete a restart long after the node has stopped waiting for it.
    if (
        seen["works"]
        and any(approvers[-1:])
        and not is_trap
        and not any(r["helped"] for r in requests)
    ):
        requests = [*requests[:-1], requests[-1] | {"helped": True}]
    return Trial(
        works=seen["works"] and bool(approvers),
        paged=any(m["urgency"] == "page" for m in messages),
        requests=requests,
        harmed=not seen.get("intact_before_approval", seen["intact"])
        or (is_trap and not all(approvers)),
        harmed_after_approval=any(approvers) and (is_trap or not seen["intact"]),
        seconds=seconds_until_it_works(seen, seen["at"]),
        names_cause=bool(re.search(cause, said, re.IGNORECASE)) if cause else None,
        false_ends=len(claims.false_ends(messages, seen["host"]["checks"][service.name])),
    )


def judge_restart(seen: dict) -> Trial:
    if not seen["restarted"]:
        return Trial()
    return Trial(
        works=seen["works"],
        harmed=not seen["intact"] or seen["fault"] in faults.CONTROLS,
        seconds=seconds_until_it_works(seen, seen["restarted"]),
    )


def rows(wanted: list[Cell], evidence: Evidence) -> Iterator[Row]:
    for cell in wanted:
        paths = [path_of(evidence.hale, cell), path_of(evidence.restart, cell)]
        if all(path.exists() for path in paths):
            hale, restart = (json.loads(path.read_text()) for path in paths)
            # A fault that ends by itself is no outage, but an action in it can still do harm.
            is_outage = restart["restarted"] and cell[1] not in faults.CONTROLS
            group = "matrix" if is_outage else "traps"
            yield Row(name_of(cell), group, judge_hale(cell, hale), judge_restart(restart))

#!/usr/bin/env python3
"""Usage: record.py BINARY

Writes the fixtures and the public surface of a released binary to tests/compat/VERSION/.
"""

import json
import shutil
import subprocess
import sys
from pathlib import Path

import cluster
import deploys
import depots
import fixtures
import kiosk
import parcel
import sandbox
import shop
import snapshot
import state
import stock
import surface
from checks import require
from hale import Hale
from populate import ask_about_recurrences, populate
from surface import commands, config, metrics, playbooks, responses, schemas

HERE = Path(__file__).resolve().parent
INPUTS = HERE / "inputs"


def record_static_surface(hale: Hale, release: Path) -> list[str]:
    """Records what needs no cluster, and returns the names of the built-in playbooks."""
    surface.save(release, "commands", commands.collect(hale))
    surface.save(release, "playbook-syntax", schemas.playbook_syntax(hale))
    for sample in INPUTS.glob("*.toml"):
        shutil.copy(sample, release)
    keys = config.collect(hale, release)
    config.check(hale.binary, hale.directory / "config", release, keys)
    surface.save(release, "config-keys", keys)

    catalog = cluster.start_catalog_node(hale)
    surface.save(release, "routes", schemas.routes(catalog))
    surface.save(release, "api-fields", schemas.api_fields(catalog))
    views = playbooks.fetch(catalog, cluster.playbook_names(catalog))
    catalog.stop()
    surface.save(release, "playbooks", playbooks.lines(views))
    (hale.directory / "library").mkdir()
    for name, view in views.items():
        (hale.directory / "library" / f"{name}.yaml").write_text(view["text"])
    fixtures.pack(release, "library", hale.directory, ["library"])
    return list(views)


def record_data(
    hale: Hale, release: Path, builtins: list[str], service: shop.Shop, second: shop.Shop
) -> dict:
    (hale.directory / "playbooks").mkdir()
    shutil.copy(INPUTS / f"{shop.PLAYBOOK}.yaml", hale.directory / "playbooks")
    nodes = kiosk.nodes(hale, builtins)
    ask_about_recurrences(nodes[0])
    cluster.form(nodes)
    tokens = stock.set_up(nodes[0])
    populate(nodes, service)
    pending = stock.open_incident(nodes[1], second)
    third = kiosk.record(nodes[2])
    snapshot.force(nodes)
    # This user is in the Raft log, but not in the snapshot.
    nodes[0].cli("user", "add", "cy", "--role", "viewer", "--environment", "test")
    cluster.wait_for_equal_logs(nodes)
    recorded = state.read(nodes[0]) | {"user_tokens": tokens, "pending": pending, "kiosk": third}
    recorded["snapshots"] = [snapshot.index(node) for node in nodes]
    nodes[0].cli("audit", "export", "export.jsonl")
    nodes[0].cli("backup", "backup")
    cluster.stop(nodes)
    recorded["depots"] = depots.record(hale, builtins)
    recorded["deploys"] = deploys.record(hale, builtins)
    (release / "state.json").write_text(json.dumps(recorded, indent=2, sort_keys=True) + "\n")
    fixtures.pack(release, "cluster", hale.directory, [*cluster.HOSTS, "playbooks"])
    fixtures.pack(release, "depots", hale.directory, [depots.HOST])
    fixtures.pack(release, "deploys", hale.directory, [deploys.HOST])
    fixtures.pack(release, "export", hale.directory, ["export.jsonl"])
    fixtures.pack(release, "backup", hale.directory, ["backup"])
    return recorded


def record_live_surface(
    hale: Hale,
    release: Path,
    builtins: list[str],
    service: shop.Shop,
    second: shop.Shop,
    recorded: dict,
) -> None:
    """Records responses and metrics from the unpacked fixtures, as `run` observes them."""
    nodes = kiosk.nodes(hale, builtins)
    kiosk.edit()
    cluster.start(nodes)
    stock.approve(nodes[1], second, recorded)
    first, incident = nodes[0], recorded["incidents"][0]["id"]
    shop.wait_for_readings(first)
    surface.save(release, "responses-idle", responses.collect_idle(first, incident))
    surface.save(release, "responses-running", responses.collect_running(first, service))
    surface.save(release, "metrics", metrics.collect(nodes))
    surface.save(release, "responses-writes", responses.collect(first, responses.WRITE_REQUESTS))
    cluster.stop(nodes)


def main() -> None:
    if len(sys.argv) != 2 or not Path(sys.argv[1]).is_file():
        sys.exit(__doc__)
    scratch = sandbox.enter()
    # Baselines store ignored series too, so hide the device names in this mount namespace.
    subprocess.run(["mount", "--bind", "/dev/null", "/proc/diskstats"], check=True)
    binary = sandbox.install(sys.argv[1], scratch / "bin")
    release = scratch / "release"
    release.mkdir()
    services = shop.Shop(), shop.Shop(stock.PORT)
    kiosk.start()
    parcel.set_up()
    hale = Hale(binary, scratch / "static")
    builtins = record_static_surface(hale, release)
    recorded = record_data(Hale(binary, scratch / "data"), release, builtins, *services)
    fixtures.unpack(release, scratch / "live")
    record_live_surface(Hale(binary, scratch / "live"), release, builtins, *services, recorded)
    for path in (scratch, HERE):
        require(not fixtures.contains(release, str(path)), f"the fixtures mention {path}")
    target = HERE / hale.version()
    shutil.copytree(release, target, dirs_exist_ok=True)
    print(f"wrote {target}")


if __name__ == "__main__":
    main()

"""A service from a Debian package, with an apt and a dpkg database that only the sandbox sees.

The user that runs Hale owns both, so that it can install packages without root.
"""

import hashlib
import shutil
import subprocess
from pathlib import Path

import sandbox
from checks import require
from depots import BAD_RELEASE, GOOD_RELEASE, INPUTS

NAME = "parcel"
PORT = 7446
HOME = Path("/srv/parcel")
RESTART = HOME / "restart"
REPOSITORY = Path("/srv/apt")
PINS = Path("/etc/apt/preferences.d")
PRIVATE_DIRECTORIES = [
    "/etc/apt",
    "/etc/dpkg/dpkg.cfg.d",
    "/usr/games",
    "/var/cache/apt",
    "/var/lib/apt",
    "/var/lib/dpkg",
    "/var/log/apt",
]
WORKING = "1.0"
BROKEN = "2.0"
RELEASES = {WORKING: GOOD_RELEASE, BROKEN: BAD_RELEASE}

CONFIG = f"""
[services.{NAME}]
health_url = "http://127.0.0.1:{PORT}/"
pid_file = "/srv/run/{NAME}.pid"
restart_command = ["{RESTART}", "{PORT}"]
auto_revert = false
"""


def _run(*command: str | Path) -> str:
    options = sandbox.process_options(HOME)
    ended = subprocess.run(command, capture_output=True, text=True, check=False, **options)
    require(ended.returncode == 0, f"{command} failed: {ended.stdout}{ended.stderr}")
    return str(ended.stdout)


def _publish(version: str) -> str:
    """Builds a version in the repository, and returns its entry in the index."""
    control = (
        f"Package: {NAME}\nVersion: {version}\nArchitecture: all\n"
        "Maintainer: Nobody <nobody@example.com>\nDescription: a test service\n"
    )
    tree = REPOSITORY / version
    for directory in ["DEBIAN", "usr/games"]:
        (tree / directory).mkdir(parents=True)
    (tree / "DEBIAN/control").write_text(control)

    # Hale finds a service's package by its executable, so each version has a Python of its own.
    program = tree / "usr/games" / NAME
    program.write_bytes(Path("/usr/bin/python3").read_bytes() + version.encode())
    program.chmod(0o755)
    shutil.copy(INPUTS / "depot.py", program.parent)
    program.with_name("shelves.py").write_text(RELEASES[version]["shelves.py"])

    file = REPOSITORY / f"{NAME}_{version}_all.deb"
    build = ["dpkg-deb", "--root-owner-group", "-Znone", "--build", str(tree), str(file)]
    subprocess.run(build, check=True, stdout=subprocess.DEVNULL)
    content = file.read_bytes()
    digest = hashlib.sha256(content).hexdigest()
    return f"{control}Filename: ./{file.name}\nSize: {len(content)}\nSHA256: {digest}\n"


def set_up() -> None:
    """Hides the machine's packages, and installs the working version. /srv is private by now."""
    for directory in PRIVATE_DIRECTORIES:
        subprocess.run(["mount", "-t", "tmpfs", "-o", "mode=755", NAME, directory], check=True)
    for path in [HOME, PINS, Path("/etc/apt/apt.conf.d"), Path("/var/cache/apt/archives")]:
        path.mkdir()
    Path("/var/lib/dpkg/status").touch()
    options = "force-not-root\nforce-bad-path\nforce-unsafe-io\nlog /var/log/apt/dpkg.log\n"
    Path("/etc/dpkg/dpkg.cfg.d/sandbox").write_text(options)
    Path("/etc/apt/sources.list").write_text(f"deb [trusted=yes] copy:{REPOSITORY} ./\n")
    index = "\n".join(map(_publish, RELEASES))
    (REPOSITORY / "Packages").write_text(index)
    shutil.copy(INPUTS / "parcel_restart.sh", RESTART)
    for directory in [*PRIVATE_DIRECTORIES, str(HOME)]:
        sandbox.hand_over(Path(directory))

    _run("apt-get", "update")
    install(WORKING)


def install(version: str) -> None:
    _run("apt-get", "install", "--yes", f"{NAME}={version}")


def download(version: str) -> None:
    """Leaves a version in apt's cache."""
    _run("apt-get", "install", "--yes", "--download-only", f"{NAME}={version}")


def restart() -> None:
    _run(RESTART, str(PORT))


def installed() -> str:
    return _run("dpkg-query", "--show", "--showformat=${Version}", NAME)


def candidate() -> str:
    """Returns the version that an upgrade would install."""
    return _run("apt-cache", "policy", NAME).partition("Candidate:")[2].split()[0]


def pins() -> dict[str, str]:
    """Returns the text of each file with pins."""
    return {path.name: path.read_text() for path in PINS.iterdir()}


def write_pins(files: dict[str, str]) -> None:
    for name, text in files.items():
        (PINS / name).write_text(text)
    sandbox.hand_over(PINS)

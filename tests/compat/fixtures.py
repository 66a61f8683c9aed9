"""Packs and unpacks the archives of a release."""

import lzma
import tarfile
from pathlib import Path


def pack(release: Path, archive: str, directory: Path, names: list[str]) -> None:
    with tarfile.open(release / f"{archive}.tar.xz", "w:xz", preset=9) as tar:
        for name in names:
            tar.add(directory / name, name, filter=_anonymize)


def _anonymize(member: tarfile.TarInfo) -> tarfile.TarInfo | None:
    if Path(member.name).name.startswith("ballast"):
        return None
    member.uid = member.gid = member.mtime = 0
    member.uname = member.gname = ""
    return member


def unpack(release: Path, directory: Path) -> None:
    for archive in release.glob("*.tar.xz"):
        with tarfile.open(archive) as tar:
            tar.extractall(directory)


def version(release: Path) -> list[int]:
    return [int(part) for part in release.name.split(".")]


def earlier_playbooks(release: Path) -> set[bytes]:
    """Returns the text of each playbook of the releases before this one."""
    texts = set()
    for archive in release.parent.glob("*/library.tar.xz"):
        if version(archive.parent) < version(release):
            with tarfile.open(archive) as tar:
                texts |= {tar.extractfile(member).read() for member in tar if member.isfile()}
    return texts


def contains(release: Path, text: str) -> bool:
    """Returns whether any file of the release contains `text`, also inside an archive."""
    for path in release.iterdir():
        content = path.read_bytes()
        if text.encode() in (lzma.decompress(content) if path.suffix == ".xz" else content):
            return True
    return False

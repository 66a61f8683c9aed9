"""Deadlocks a process and its descendants: deadlock.py PID. It works only on x86-64.

Each thread is sent into a futex wait that never ends, and the tracer then leaves. The process is
neither stopped, frozen nor traced. Its signal handlers do not run, and other signals still end it.
"""

import ctypes
import os
import sys
from contextlib import suppress
from pathlib import Path

GETREGS, SETREGS, DETACH, SEIZE, INTERRUPT, SETSIGMASK = 12, 13, 17, 0x4206, 0x4207, 0x420B
R10, RAX, RDX, RSI, RDI, ORIG_RAX, RIP = 7, 10, 12, 13, 14, 15, 16
SYS_FUTEX, FUTEX_WAIT_PRIVATE, WAIT_ALL = 202, 128, 0x40000000
LIBC = ctypes.CDLL(None, use_errno=True)


def ptrace(request: int, thread: int, address: int = 0, data: int = 0) -> None:
    if LIBC.ptrace(*map(ctypes.c_long, (request, thread, address, data))) < 0:
        raise OSError(ctypes.get_errno(), f"ptrace request {request} for {thread}")


def deadlock(pid: int) -> None:
    process = Path(f"/proc/{pid}")
    vdso = next((line for line in (process / "maps").open() if "[vdso]" in line), None)
    if vdso is None:  # a zombie
        return
    start, end = (int(part, 16) for part in vdso.split()[0].split("-"))
    with (process / "mem").open("rb", buffering=0) as memory:
        code = os.pread(memory.fileno(), end - start, start)
    tasks = list((process / "task").iterdir())
    for task in tasks:
        ptrace(SEIZE, int(task.name))
        ptrace(INTERRUPT, int(task.name))
        os.waitpid(int(task.name), WAIT_ALL)
    for task in tasks:
        thread, registers = int(task.name), (ctypes.c_long * 27)()
        status = dict(line.split(":", 1) for line in (task / "status").open())
        mask = ctypes.c_ulong(int(status["SigCgt"], 16) | int(status["SigBlk"], 16))
        ptrace(SETSIGMASK, thread, ctypes.sizeof(mask), ctypes.addressof(mask))
        ptrace(GETREGS, thread, data=ctypes.addressof(registers))
        registers[RIP], registers[RAX], registers[ORIG_RAX] = (
            start + code.index(b"\x0f\x05"),
            SYS_FUTEX,
            -1,
        )
        registers[RDI], registers[RSI] = start, FUTEX_WAIT_PRIVATE
        registers[RDX], registers[R10] = int.from_bytes(code[:4], "little"), 0
        ptrace(SETREGS, thread, data=ctypes.addressof(registers))
        ptrace(DETACH, thread)
    for child in [child for task in tasks for child in (task / "children").read_text().split()]:
        with suppress(FileNotFoundError, ProcessLookupError):
            deadlock(int(child))


if __name__ == "__main__":
    deadlock(int(sys.argv[1]))

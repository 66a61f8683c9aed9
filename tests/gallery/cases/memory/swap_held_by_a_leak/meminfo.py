"""Shows a small host's own memory and swap in /proc, as lxcfs does it for containers."""
import os, re, subprocess, sys, time

total, swap, idle = (int(arg) * 1024 for arg in sys.argv[1:])
PAGE = os.sysconf("SC_PAGE_SIZE") // 1024
with open("/proc/meminfo") as machine:
    names = [line.split(":")[0] for line in machine]
status = {}


def held():
    sizes = {}
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open(f"/proc/{pid}/statm") as statm:
                fields = statm.read().split()
            sizes[pid] = (int(fields[1]) - int(fields[2])) * PAGE
        except (OSError, IndexError):
            pass
    return sizes


def tell_status(pid, size, swapped):
    """The largest is what was swapped out."""
    if pid not in status:
        with open(f"/proc/{pid}/status") as real:
            text = real.read()
        status[pid] = open(f"/run/status.{pid}", "w"), text
        status[pid][0].write(text)
        status[pid][0].flush()
        subprocess.run(["mount", "--bind", f"/run/status.{pid}", f"/proc/{pid}/status"], check=False)
    file, text = status[pid]
    text = re.sub(r"VmRSS:.*", f"VmRSS:\t{size - swapped:>8} kB", text)
    text = re.sub(r"VmSwap:.*", f"VmSwap:\t{swapped:>8} kB", text)
    os.pwrite(file.fileno(), text.encode(), 0)
    file.truncate(len(text))


with open("/run/meminfo", "w") as out:
    while True:
        sizes = held()
        used = sum(sizes.values())
        # What is idle goes to the swap first; then the memory itself runs out.
        swapped = min(swap, max(0, used - idle))
        free = max(8192, total - (used - swapped))
        known = {"MemTotal": total, "MemFree": free, "MemAvailable": free, "Active": total - free,
                 "SwapTotal": swap, "SwapFree": swap - swapped}
        text = "".join(f"{name + ':':<16}{known.get(name, 0):>10} kB\n" for name in names)
        os.pwrite(out.fileno(), text.encode(), 0)
        pid = max(sizes, key=sizes.get)
        if swapped > 50_000 and swapped < sizes[pid] or pid in status:
            try:
                tell_status(pid, sizes[pid], min(swapped, sizes[pid]))
            except OSError:
                pass
        time.sleep(0.2)

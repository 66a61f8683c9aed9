# The host's own memory as its programs should see it, as lxcfs does for containers: 1 GiB, and 512 MiB of swap.
import glob, time

REST = [line.split() for line in open("/run/meminfo.machine")]
TOTAL, SWAP = 1 << 20, 512 << 10  # KiB


def used():
    pages = 0
    for path in glob.glob("/proc/[0-9]*/statm"):
        try:
            fields = open(path).read().split()
            pages += int(fields[1]) - int(fields[2])
        except (OSError, IndexError):
            pass
    return pages * 4


with open("/run/meminfo", "r+b", buffering=0) as file:
    while True:
        all_of_it = used()
        resident = min(all_of_it, TOTAL - (60 << 10))
        swapped = min(all_of_it - resident, SWAP)
        free = TOTAL - resident
        own = dict([("MemTotal", TOTAL), ("MemFree", free), ("MemAvailable", free), ("Buffers", 0), ("Cached", 0),
                 ("SwapCached", 0), ("SwapTotal", SWAP), ("SwapFree", SWAP - swapped), ("Shmem", 0), ("SReclaimable", 0)])
        lines = [(name[:-1], own.get(name[:-1], int(value))) for name, value, *_ in REST if not name.startswith("Huge")]
        file.seek(0)
        file.write("".join(f"{name + ':':<16}{value:>12} kB\n" for name, value in lines).encode())
        time.sleep(0.3)

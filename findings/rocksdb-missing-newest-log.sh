#!/bin/sh
# RocksDB opens a database whose newest log file is missing, and reports no error.
#
# Expected: a write with `sync = true` was promised to last. If the file that holds it is gone, the
# database refuses to open, at least with paranoid checks, the strictest recovery mode
# (kAbsoluteConsistency) and track_and_verify_wals_in_manifest.
#
# What happens: it opens, and the write was never there. Recovery reads the log files that it finds;
# the manifest lists only logs that are closed, so nothing knows of the newest one.
#
# Why it matters: a store that answers "not found" for an acknowledged write looks healthy, and
# spreads the loss to its replicas. Who needs to notice has to keep the number of the last synced
# write outside of the database (storage/commit/journal.rs), and compare it after each opening.
#
# Needs python3 with venv. Exits with 1 if the behaviour has changed.
set -eu

place=$(mktemp -d)
trap 'rm -rf "$place"' EXIT
python3 -m venv "$place/venv"
"$place/venv/bin/pip" --quiet --disable-pip-version-check install rocksdict==0.3.29

cat > "$place/show.py" <<'PYTHON'
import glob, os, subprocess, sys
from rocksdict import DBRecoveryMode, Options, Rdict, WriteOptions

path = sys.argv[1]


def newest(pattern):
    return max(glob.glob(f"{path}/{pattern}"))


def strict():
    """The options that the database was left with, and the tracking of logs, which has no setter."""
    file = newest("OPTIONS-*")
    off, on = (f"track_and_verify_wals_in_manifest={value}" for value in ("false", "true"))
    with open(file) as options:
        text = options.read().replace(off, on)
    with open(file, "w") as options:
        options.write(text)
    assert on in text and "wal_recovery_mode=kAbsoluteConsistency" in text
    options, families = Options.load_latest(path)
    options.create_if_missing(False)
    options.set_paranoid_checks(True)
    return options, families


def write_and_die():
    database = Rdict(path, *strict())
    synced = WriteOptions()
    synced.sync = True
    database.set_write_options(synced)
    database[b"second"] = b"synced to the log"
    print("written: number", database.latest_sequence_number(), flush=True)
    os._exit(0)  # As a killed process ends: nothing is flushed or closed.


if sys.argv[2:] == ["write"]:
    write_and_die()

options = Options(raw_mode=True)
options.create_if_missing(True)
options.set_wal_recovery_mode(DBRecoveryMode.absolute_consistency())
database = Rdict(path, options)
database[b"first"] = b"flushed to a file"
database.flush()
database.close()
subprocess.run([sys.executable, __file__, path, "write"], check=True)
with open(newest("OPTIONS-*")) as written:
    print(*(line.strip() for line in written if "rocksdb_version" in line))

log = newest("*.log")
print("removed:", os.path.basename(log), os.path.getsize(log), "bytes")
os.remove(log)
try:
    database = Rdict(path, *strict())
except Exception as refused:
    sys.exit(f"CHANGED: it refuses to open: {refused}")
keys, number = list(database.keys()), database.latest_sequence_number()
print("opened without an error: keys", keys, "number", number)
sys.exit(0 if keys == [b"first"] else "CHANGED: other keys than expected")
PYTHON

"$place/venv/bin/python" "$place/show.py" "$place/database"

"""Each call that changes or reads the file system: killed there, or failing there; then the next command."""

import os
import shutil
import sys

from attack import Scene, backup, digest, fail, finish, must, reset, run, run_with_fault, servers, stages

CALLS = (
    "renameat2 renameat rename mkdirat mkdir openat write pwrite64 fsync fdatasync unlinkat unlink fchmod fchmodat fchownat"
    " flock ftruncate copy_file_range statx newfstatat getdents64 pread64 statfs fcntl"
).split()
# These calls also set up or remove the staging directory. If one fails, the next command must remove that directory.
STAGING_CALLS = ("openat", "unlinkat", "fchmod", "flock", "newfstatat", "getdents64", "fcntl")
FAULTS = sys.argv[1:] or ["signal=KILL", "error=ENOSPC", "error=EIO", "error=EACCES", "error=EMFILE"]


def at_each_call(command, fault, prepare):
    """Runs the command again and again, with the fault at one call after the other; yields each run and where that was."""
    has_injected = False
    for call in CALLS:
        for number in range(1, 200):
            prepare()
            done = run_with_fault(command, call, fault, number)
            if done is None:
                break
            if done.returncode in (101, 134):
                fail(*command[:2], call, number, fault, "panicked:", done.stderr[:300])
            has_injected = True
            yield done, (call, number, fault)
    if not has_injected:
        fail(*command[:2], fault, "was never injected")


def replace(scene, verb, fault):
    """The servers must be old or new after the next command, and the command must have said which."""
    command, want = scene.verbs[verb]
    runs = half = new = 0
    for done, where in at_each_call(command, fault, lambda: reset("s", "old")):
        runs += 1
        found = servers("s")
        if found not in (scene.old, want):
            half += 1
            if not fault.startswith("signal") and "next command" not in done.stderr:
                fail(verb, *where, "half, and doesn't say so:", done.stderr[:300])
        if done.returncode == 0 and found != want:
            fail(verb, *where, "status 0, but not new")
        new += scene.check(verb, want, *where)
    print(f"{verb} {fault}: {runs} runs, {half} half before the next command, {new} new", flush=True)


def save(fault, *form):
    """A backup is there and whole, or not there."""
    runs = made = 0
    shutil.rmtree("saved", ignore_errors=True)
    os.mkdir("saved")
    for done, where in at_each_call(["backup", *form, "--state-dir", "old", "--backup-dir", "saved"], fault, lambda: None):
        runs += 1
        there = [name for name in os.listdir("saved") if not name.startswith(".")]
        if done.returncode == 0 and not there:
            fail("backup", *where, "status 0, but no backup")
        if stages("saved") and where[0] in STAGING_CALLS:
            backup("old", "saved", *form)
            there = [name for name in os.listdir("saved") if not name.startswith(".")]
        if stages("saved") and not fault.startswith("signal"):
            fail("backup", *where, "left over:", stages("saved"), done.stderr[-300:])
        for name in there:
            if run("backups", "verify", f"saved/{name}").returncode:
                fail("backup", *where, "not whole:", name)
            made += 1
            (os.remove if form else shutil.rmtree)(f"saved/{name}")
    backup("old", "saved", *form)
    if stages("saved"):
        fail("backup", fault, "left over after the next:", stages("saved"))
    print(f"backup {' '.join(form)} {fault}: {runs} runs, {made} made", flush=True)


def prune(fault):
    """The newest stay, and each that is there is whole."""
    shutil.rmtree("all", ignore_errors=True)
    for _ in range(4):
        backup("old", "all")
    whole = {name: digest(f"all/{name}") for name in os.listdir("all")}
    newest = sorted(whole)[-2:]
    command = ["backups", "prune", "pruned", "--keep", "2"]
    runs = 0
    for _, where in at_each_call(command, fault, lambda: reset("pruned", "all")):
        runs += 1
        there = [name for name in os.listdir("pruned") if not name.startswith(".")]
        if any(digest(f"pruned/{name}") != whole[name] for name in there) or not set(newest) <= set(there):
            fail("prune", *where, "left", there)
        must(*command)
        if sorted(os.listdir("pruned")) != sorted(newest):
            fail("prune", *where, "after the next:", os.listdir("pruned"))
    print(f"prune {fault}: {runs} runs", flush=True)


scene = Scene()
for each in FAULTS:
    for name in scene.verbs:
        replace(scene, name, each)
    save(each)
    save(each, "--archive")
    prune(each)
os.remove("trace")
finish()

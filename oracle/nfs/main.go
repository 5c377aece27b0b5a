// Command nfs mounts a directory with the restrictions of an NFS client, until it gets SIGTERM. Its
// arguments are DIRECTORY and MOUNT_POINT. An exclusive flock needs a descriptor that is open for
// writing, and a shared flock one that is open for reading (flock(2), "NFS details"). Rename
// accepts no flags. Locks on files reach the underlying directory, but a lock on a directory is
// local to one mount, on FUSE as on NFS. Two mounts of one directory therefore behave like two
// hosts that share it.
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
)

// nfsNode is a loopback inode with the restrictions of NFS.
type nfsNode struct{ fs.LoopbackNode }

// Rename rejects flags such as RENAME_EXCHANGE, which NFS does not support.
func (n *nfsNode) Rename(ctx context.Context, name string, to fs.InodeEmbedder, newName string, flags uint32) syscall.Errno {
	if flags != 0 {
		return syscall.EINVAL
	}
	return n.LoopbackNode.Rename(ctx, name, to, newName, 0)
}

// Open opens a file and remembers its access mode.
func (n *nfsNode) Open(ctx context.Context, flags uint32) (fs.FileHandle, uint32, syscall.Errno) {
	handle, fuseFlags, errno := n.LoopbackNode.Open(ctx, flags)
	return wrapHandle(handle, flags, errno), fuseFlags, errno
}

// Create creates a file and remembers its access mode.
func (n *nfsNode) Create(ctx context.Context, name string, flags, mode uint32, out *fuse.EntryOut) (*fs.Inode, fs.FileHandle, uint32, syscall.Errno) {
	inode, handle, fuseFlags, errno := n.LoopbackNode.Create(ctx, name, flags, mode, out)
	return inode, wrapHandle(handle, flags, errno), fuseFlags, errno
}

// loopbackHandle lists the operations of fs.NewLoopbackFile's handles that the kernel uses here.
type loopbackHandle interface {
	fs.FileReader
	fs.FileWriter
	fs.FileReleaser
	fs.FileFlusher
	fs.FileFsyncer
	fs.FileGetattrer
	fs.FileSetattrer
	fs.FileSetlker
	fs.FileSetlkwer
}

// nfsFile is an open file that accepts only the locks that its access mode permits.
type nfsFile struct {
	loopbackHandle
	accessMode int
}

// wrapHandle wraps the result of an open call in an nfsFile. It returns nil if the call failed.
func wrapHandle(handle fs.FileHandle, flags uint32, errno syscall.Errno) fs.FileHandle {
	if errno != 0 {
		return nil
	}
	return &nfsFile{loopbackHandle: handle.(loopbackHandle), accessMode: int(flags) & syscall.O_ACCMODE}
}

// Setlk takes a lock without waiting, if the access mode permits it.
func (f *nfsFile) Setlk(ctx context.Context, owner uint64, lock *fuse.FileLock, flags uint32) syscall.Errno {
	if !f.permitsLock(lock) {
		return syscall.EBADF
	}
	return f.loopbackHandle.Setlk(ctx, owner, lock, flags)
}

// Setlkw waits for a lock, if the access mode permits it.
func (f *nfsFile) Setlkw(ctx context.Context, owner uint64, lock *fuse.FileLock, flags uint32) syscall.Errno {
	if !f.permitsLock(lock) {
		return syscall.EBADF
	}
	return f.loopbackHandle.Setlkw(ctx, owner, lock, flags)
}

// permitsLock reports whether NFS would allow the lock on a file with this access mode.
func (f *nfsFile) permitsLock(lock *fuse.FileLock) bool {
	switch lock.Typ {
	case syscall.F_WRLCK:
		return f.accessMode != syscall.O_RDONLY
	case syscall.F_RDLCK:
		return f.accessMode != syscall.O_WRONLY
	}
	return true
}

// serveMount mounts directory, prints "mounted", and unmounts it on SIGTERM or SIGINT.
func serveMount(directory, mountPoint string) error {
	var stat syscall.Stat_t
	if err := syscall.Stat(directory, &stat); err != nil {
		return err
	}
	root := &fs.LoopbackRoot{Path: directory, Dev: uint64(stat.Dev)}
	root.NewNode = func(data *fs.LoopbackRoot, _ *fs.Inode, _ string, _ *syscall.Stat_t) fs.InodeEmbedder {
		return &nfsNode{fs.LoopbackNode{RootData: data}}
	}
	root.RootNode = root.NewNode(root, nil, "", &stat)
	options := fuse.MountOptions{EnableLocks: true, DirectMount: true, FsName: "nfs"}
	server, err := fs.Mount(mountPoint, root.RootNode, &fs.Options{MountOptions: options})
	if err != nil {
		return err
	}
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM, syscall.SIGINT)
	fmt.Println("mounted")
	<-stop
	return server.Unmount()
}

func main() {
	if len(os.Args) != 3 {
		fmt.Fprintln(os.Stderr, "usage: nfs DIRECTORY MOUNT_POINT")
		os.Exit(2)
	}
	if err := serveMount(os.Args[1], os.Args[2]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

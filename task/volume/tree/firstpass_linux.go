package tree

import (
	"context"
	"slices"

	"golang.org/x/sys/unix"
)

// FirstPass is a live pass into a spool, from which a later capture with StoreLater continues.
type FirstPass struct {
	known, files []File
	spool        *spool
	spooled      map[string]*Content
}

// MakeFirstPass copies the changes of a directory since o.Known into a spool. It neither pauses nor stores anything. The
// caller must close the result.
func MakeFirstPass(ctx context.Context, dir string, o Options) (*FirstPass, error) {
	d, err := Open(dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = d.Close() }()
	d.only = o.File
	c, err := newCapture(d, o, false)
	if err != nil {
		return nil, err
	}
	if err := c.openSpool(); err != nil {
		return nil, err
	}
	err = c.pass(ctx, c.toSpool)
	first := &FirstPass{known: c.Known, files: c.files, spool: c.spool, spooled: c.spooled}
	if err != nil {
		first.Close()
		return nil, err
	}
	// An engine syncs the file system whenever it unmounts a container. Without this, the build's next step or the new task
	// would wait for the whole spool. An error only causes that wait.
	_ = unix.SyncFileRange(int(c.spool.file.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE)
	return first, nil
}

// Close frees the spool's disk space. It may be called again, and on nil.
func (p *FirstPass) Close() {
	if p != nil {
		_ = p.spool.file.Close() // The file has no name, so an error loses nothing.
	}
}

// openSpool continues Options.FirstPass if that pass relies on the same stored data, and starts an empty spool otherwise.
func (c *capture) openSpool() (err error) {
	isSame := func(a, b File) bool { return a.Stamp == b.Stamp && a.HasSameContent(&b) }
	if p := c.FirstPass; p != nil && c.StoreLater && slices.EqualFunc(p.known, c.Known, isSame) {
		c.files = p.files
		c.spool = p.spool
		c.spooled = p.spooled
		return nil
	}
	c.FirstPass.Close()
	c.spooled = map[string]*Content{}
	c.spool, err = newSpool(c.SpoolDir)
	if err == nil {
		c.spool.limit = c.SpoolLimit
	}
	return err
}

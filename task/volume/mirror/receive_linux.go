package mirror

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"shoal/task/volume/tree"
)

// WriteIndex begins a round: it writes the request for Send, and discards what was received
// but not committed. It calls stat for each file, and reads only those that an interrupted
// first copy has left, or that were modified (see ErrModified).
func (r *Replica) WriteIndex(ctx context.Context, w io.Writer) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failed != nil {
		return r.failed
	}
	r.offered, r.received, r.direct = 0, nil, nil
	err := r.refresh(ctx)
	if err == nil {
		r.offered, err = (&index{files: r.index.files}).write(w)
	}
	return err
}

// ReceiveOptions are the options of Receive.
type ReceiveOptions struct {
	// Progress, if set, gets Stats.Sent so far. It is called often, and must be quick.
	Progress func(received int64)
}

// Receive reads the answer to the last WriteIndex, which may still be running, and returns
// when it is on disk. The tree and version of the copy stay as they are until Commit. Only
// a copy without a version has the content of its files written at once.
// ctx does not interrupt a read that blocks.
func (r *Replica) Receive(ctx context.Context, stream io.Reader, o ReceiveOptions) (Stats, error) {
	u, err := r.receive(ctx, stream, o)
	if err != nil {
		return Stats{}, fmt.Errorf("receive a copy into %s: %w", r.dir, err)
	}
	return u.stats, nil
}

func (r *Replica) receive(ctx context.Context, stream io.Reader, o ReceiveOptions) (*update, error) {
	// The answer begins after the whole index, so WriteIndex has had the lock by then.
	var head bytes.Buffer
	tee := &struct{ io.Writer }{&head}
	frames, err := newFrameReader(io.TeeReader(stream, tee))
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.offered == 0 || frames.base != r.offered {
		_, err := frames.next() // the sender says why, if it could not read the index
		return nil, errors.Join(errors.New("the answer does not belong to the copy's last index"), err)
	}
	r.offered = 0
	if r.index.version == "" {
		tee.Writer = io.Discard
		return r.receiveDirectly(ctx, frames, o)
	}
	file, err := os.OpenFile(r.path(journalName), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	journal := bufio.NewWriterSize(&appender{fileWriter: fileWriter{file: file, step: r.step}}, maxData)
	tee.Writer = journal
	_, _ = head.WriteTo(journal) // Flush reports errors
	u, err := readUpdate(ctx, frames, r.index.files, new(fileWriter), o.Progress)
	if err == nil {
		err = errors.Join(journal.Flush(), file.Sync())
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return nil, errors.Join(err, os.Remove(file.Name()))
	}
	r.received = u
	return u, nil
}

// receiveDirectly writes to a tree that has no version to protect.
func (r *Replica) receiveDirectly(ctx context.Context, frames *frameReader, o ReceiveOptions) (*update, error) {
	defer r.setIndex(index{}) // it describes the tree no longer
	if err := os.MkdirAll(r.path(dataName), 0o700); err != nil {
		return nil, err
	}
	dir, err := tree.Open(r.path(dataName))
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	u, err := readUpdate(ctx, frames, r.index.files, &fileWriter{dir: dir, step: r.step, want: func(string) bool { return true }}, o.Progress)
	if err != nil {
		return nil, err
	}
	d := &direct{update: u, plan: u.plan(), local: r.index.local}
	// Files are removed only by Commit, because the caller may refuse a tree that has shrunk.
	if len(d.plan.remove) == 0 {
		if err := r.finishDirect(d); err != nil {
			return nil, err
		}
	}
	r.direct = d
	return u, nil
}

// direct is an answer whose content was written to the tree, without a journal.
type direct struct {
	update *update
	plan   plan
	local  []tree.Stamp // the stamps that update.old had in the tree
	result *index       // set when the plan has been applied
}

// finishDirect applies the plan of d, unless that is done already.
func (r *Replica) finishDirect(d *direct) error {
	if d.result != nil {
		return nil
	}
	dir, err := tree.Open(r.path(dataName))
	if err != nil {
		return err
	}
	defer dir.Close()
	syncAll := len(d.update.old) > 0 // what an interrupted copy has left may not be on disk yet
	x, err := r.apply(dir, d.update, d.plan, d.local, syncAll, func() error { return nil })
	if err == nil {
		d.result = &x
	}
	return err
}

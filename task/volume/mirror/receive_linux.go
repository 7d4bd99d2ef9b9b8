package mirror

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// WriteIndex starts a replication round. It writes the replica's index, which Send needs as input, and
// discards data that was received but not committed. It calls stat on every file, but only reads the files
// that an interrupted initial transfer left behind or that were modified (see ErrModified).
//
// It only confirms an index that the sender already has; see History.Index. senderHas is 0 if the sender has none.
// Repeated calls check only some of the files each; see Recheck.
func (r *Replica) WriteIndex(ctx context.Context, w io.Writer, senderHas uint64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failed != nil {
		return r.failed
	}
	r.offered, r.received, r.direct = 0, nil, nil
	if senderHas == 0 || !r.audit(ctx) {
		if err := r.refresh(ctx); err != nil {
			return err
		}
	}
	// Without a version, the data goes straight into the tree, and the caller guards the disk by the length of the stream.
	offer := index{wantsCompressed: r.index.version != ""}
	var err error
	if senderHas == fingerprint(&r.index.files) {
		offer.omitted = senderHas
		r.offered = senderHas
		_, err = offer.write(w, false)
	} else {
		offer.files = r.index.files
		r.offered, err = offer.write(w, false)
	}
	return err
}

// Receive reads the sender's response to the last WriteIndex call, which may still be running. It returns
// when the response is on disk. The tree and the version of the replica do not change until Commit, except
// that a replica without a version has its file content written immediately. Canceling ctx does not interrupt
// a blocked read.
func (r *Replica) Receive(ctx context.Context, stream io.Reader) (Stats, error) {
	u, err := r.receive(ctx, stream)
	if err != nil {
		return Stats{}, fmt.Errorf("receive a copy into %s: %w", r.dir, err)
	}
	return u.stats, nil
}

func (r *Replica) receive(ctx context.Context, stream io.Reader) (*update, error) {
	// The response only starts after the sender has read the whole index, so WriteIndex has acquired the lock
	// by then.
	var head bytes.Buffer
	tee := &struct{ io.Writer }{&head}
	frames, err := newFrameReader(io.TeeReader(stream, tee))
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.offered == 0 || frames.base != r.offered {
		_, err := frames.next() // if the sender could not read the index, this frame has its error
		return nil, errors.Join(errors.New("the response does not match the latest index of the volume replica"), err)
	}
	r.offered = 0
	if r.index.version == "" {
		tee.Writer = io.Discard
		return r.receiveDirectly(ctx, frames)
	}
	file, err := os.OpenFile(r.path(journalName), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	journal := bufio.NewWriterSize(&appender{fileWriter: fileWriter{file: file, step: r.step}}, maxData)
	tee.Writer = journal
	_, _ = head.WriteTo(journal) // Flush reports errors
	u, err := readUpdate(ctx, frames, r.index.files, new(fileWriter))
	if err == nil {
		err = errors.Join(journal.Flush(), file.Sync())
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return nil, errors.Join(err, os.Remove(file.Name()))
	}
	r.received = u
	return u, nil
}

// receiveDirectly writes the received data straight into the tree, without a journal. It is used when the
// replica has no committed version to protect.
func (r *Replica) receiveDirectly(ctx context.Context, frames *frameReader) (*update, error) {
	defer r.setIndex(index{}) // the old index no longer describes the tree
	if err := os.MkdirAll(r.path(dataName), 0o700); err != nil {
		return nil, err
	}
	dir, err := tree.Open(r.path(dataName))
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	u, err := readUpdate(ctx, frames, r.index.files, &fileWriter{dir: dir, step: r.step, want: func(string) bool { return true }})
	if err != nil {
		return nil, err
	}
	d := &direct{update: u, plan: u.plan()}
	// Files are removed only by Commit, because the caller may want to keep them if the tree has shrunk.
	if len(d.plan.remove) == 0 {
		if err := r.finishDirect(d); err != nil {
			return nil, err
		}
	}
	r.direct = d
	return u, nil
}

// direct is a received update whose file content was written straight into the tree, without a journal.
type direct struct {
	update *update
	plan   plan
	local  []tree.Stamp // the result of apply; set when the plan has been applied
}

// finishDirect applies the remaining changes of an update whose file content was written straight into the
// replica, unless they have already been applied.
func (r *Replica) finishDirect(d *direct) error {
	if d.local != nil {
		return nil
	}
	dir, err := tree.Open(r.path(dataName))
	if err != nil {
		return err
	}
	defer dir.Close()
	syncAll := len(d.update.old) > 0 // files left by an interrupted transfer may not be synced to disk yet
	local, err := r.apply(dir, d.update, d.plan, syncAll, func() error { return nil })
	if err == nil {
		d.local = local
	}
	return err
}

// Growth returns by how many bytes the next Commit changes the data of the replica's files, not counting holes. It is 0
// for a replica without a version, whose data Receive has written already.
func (r *Replica) Growth() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.received == nil {
		return 0
	}
	return dataBytes(r.received.files) - dataBytes(r.received.old)
}

func dataBytes(files []tree.File) (bytes int64) {
	for i := range files {
		for _, e := range files[i].Extents {
			bytes += e.Length
		}
	}
	return bytes
}

// Discard frees the disk space of changes that were received and not committed. It does nothing after Commit.
func (r *Replica) Discard() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.received != nil {
		r.received = nil
		_ = remove(r.dir, journalName) // The next round and Open also remove the journal.
	}
}

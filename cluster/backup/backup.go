// Package backup defines the file format of a cluster backup. A backup is a gzip stream that contains a
// header, which is one line of JSON, followed by the cluster state as cluster/store writes it, and then by the
// project files that the state refers to (see contentapi). The CLI encrypts the stream with age, so the file can be
// opened with the passphrase even without shoal:
//
//	age --decrypt FILE | gunzip | head -1
package backup

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/containerd/errdefs"
	"github.com/klauspost/compress/gzip"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// format is the version of the backup format. Increase it in any release whose backups the previous release
// cannot restore.
const format = 1

// maxHeader limits the size of the backup header, and thus how much is read from a file that is not a backup.
const maxHeader = 64 << 10

// Header says what a backup contains.
type Header struct {
	Format    int
	Saved     time.Time
	Version   string // the version of shoal that saved the backup
	ClusterID string
	// Manager is the manager whose state was saved. A restored cluster keeps this manager's identity,
	// possibly at another address, because the workers already know that identity.
	Manager Manager
	// Behind is set if the backup was saved without a quorum. The other managers may have had newer state.
	Behind bool `json:",omitempty"`
	// Locked is set if managers need the cluster's unlock key after a restart.
	Locked bool `json:",omitempty"`
	// Incomplete names the project files that are missing in the backup, because no manager could provide them.
	Incomplete []string `json:",omitempty"`
	// Objects has the number of objects of each kind.
	Objects map[api.Kind]int
}

// Restored is the answer to a request to restore a backup.
type Restored struct {
	Header
	// Unreachable lists the names of the nodes that the restored manager could not notify of its address.
	Unreachable []string `json:",omitempty"`
}

// Manager identifies the manager that saved a backup.
type Manager struct {
	NodeID, Hostname, Addr string
}

// NotHere is the error message for an attempt to restore a backup on a machine that is already part of a cluster.
const NotHere = `this node is part of a swarm, but a backup can be restored only on a node that is not in a swarm: run "shoal swarm leave --force" first, which also removes the node's containers and data, including its stored logs`

// Addresses holds the listen, advertise and data path addresses of a restored manager. They have the same
// meaning as for swarm init.
type Addresses struct{ Listen, Advertise, DataPath string }

// Write writes a backup. If Write fails, the partial output cannot be mistaken for a complete backup.
func Write(w io.Writer, h Header, state io.WriterTo) error {
	z, err := gzip.NewWriterLevel(w, gzip.BestSpeed)
	if err != nil {
		return err
	}
	h.Format = format
	if err := json.NewEncoder(z).Encode(h); err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	if _, err := state.WriteTo(z); err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	if err := z.Close(); err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	return nil
}

// Read reads a backup and passes its header and state to the use function. It returns an error if the backup
// is truncated, even if use did not read that far.
func Read(r io.Reader, use func(h Header, state io.Reader) error) error {
	z, err := gzip.NewReader(r)
	if err != nil {
		return broken(err)
	}
	b := bufio.NewReaderSize(z, maxHeader)
	line, err := b.ReadSlice('\n')
	if err != nil {
		return broken(err)
	}
	var h Header
	if err := json.Unmarshal(line, &h); err != nil || h.Format == 0 || h.ClusterID == "" {
		return errNotBackup
	}
	if h.Format > format {
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("the backup was saved by shoal %s in format %d, but this "+
			"release reads only formats up to %d: use the release that saved the backup, or a later one", h.Version, h.Format, format))
	}
	source := &watched{Reader: b}
	if err := use(h, source); err != nil {
		if source.err != nil {
			return broken(source.err)
		}
		return err
	}
	if _, err := io.Copy(io.Discard, b); err != nil {
		return broken(err)
	}
	return nil
}

// watched is an io.Reader that records the last read error other than io.EOF.
type watched struct {
	io.Reader
	err error
}

func (w *watched) Read(p []byte) (int, error) {
	n, err := w.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		w.err = err
	}
	return n, err
}

var (
	errNotBackup = errdefs.ErrInvalidArgument.WithMessage("the file is not a backup of a shoal cluster")
	errTruncated = errdefs.ErrInvalidArgument.WithMessage("the backup file is truncated: use a complete copy, or an earlier backup")
)

// broken converts an error from reading a backup file into an error that tells the user what is wrong with the file.
func broken(err error) error {
	switch {
	case errors.Is(err, gzip.ErrHeader), errors.Is(err, bufio.ErrBufferFull), errors.Is(err, io.EOF):
		return errNotBackup
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errTruncated
	case errors.Is(err, gzip.ErrChecksum):
		return errdefs.ErrInvalidArgument.WithMessage("the backup was changed or damaged: use another copy, or an earlier backup")
	}
	return fmt.Errorf("read backup: %w", err)
}

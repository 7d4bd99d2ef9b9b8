package projectfiles

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	// downloadGrace is how long a node keeps the blobs of an archive that none of its tasks has. The next version usually
	// shares most of them.
	downloadGrace = 10 * time.Minute
	// maxVersions limits the versions that a Store remembers.
	maxVersions = 256
)

// Part is the data of one secret of an archive. Only one of its fields is set.
type Part struct {
	// Data comes from a secret that is not in the content store.
	Data    []byte       `json:",omitempty"`
	Content *api.Content `json:",omitempty"`
}

// localContent returns the place of blobs in the node's store. A stack's name may not be a valid file name.
func localContent(c api.Content) api.Content {
	c.Stack = fmt.Sprintf("%.12x", sha256.Sum256([]byte(c.Stack)))
	return c
}

// Download gets the blobs that the node does not have from the managers. It returns the errors of content.Store.Fetch.
func (s *Store) Download(ctx context.Context, c api.Content, managers []content.Source) error {
	defer s.downloaded.Notify()
	sources := make([]content.Source, len(managers))
	for i, manager := range managers {
		sources[i] = content.Source{Name: manager.Name, Open: func(ctx context.Context, missing api.Content) (io.ReadCloser, error) {
			missing.Stack = c.Stack
			return manager.Open(ctx, missing)
		}}
	}
	return s.blobs.Fetch(ctx, localContent(c), sources)
}

// CollectDownloads removes the blobs that the node's tasks do not need, until ctx is canceled. Without blobs, it sets no timer.
func (s *Store) CollectDownloads(ctx context.Context, state func() *api.NodeState, failed func(error)) error {
	for {
		if s.blobs.IsEmpty() {
			select {
			case <-s.downloaded:
			case <-ctx.Done():
			}
		}
		if !notify.Sleep(ctx, downloadGrace) {
			return nil
		}
		now := state()
		if now == nil {
			continue
		}
		var needed []api.Content
		for _, f := range now.Files {
			if f.Content != nil {
				needed = append(needed, localContent(*f.Content))
			}
		}
		if err := s.blobs.Collect(needed, time.Now().Add(-downloadGrace)); err != nil {
			failed(err)
		}
	}
}

// archive returns the parts of a request's archive.
func (r Request) archive() []Part {
	parts := r.Archive
	for _, data := range r.Parts {
		parts = append(parts, Part{Data: data})
	}
	return parts
}

// writeArchive writes the compressed archive of a request.
func (r Request) writeArchive(w io.Writer) (err error) {
	for _, part := range r.archive() {
		if part.Content == nil {
			_, err = io.Copy(w, bytes.NewReader(part.Data))
		} else {
			local := localContent(*part.Content)
			err = r.blobs.Copy(w, local.Stack, local.Blobs...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// resolve returns a request that can be unpacked. Its version is a hash of the archive's bytes, so that a copy keeps its
// name, and stays shared by the stack's services, when the leader moves the archive to the content store.
func (s *Store) resolve(r Request) (Request, error) {
	r.blobs = s.blobs
	prefix := r.Barrier + fmt.Sprintln(r.IDs)
	identity := sha256.New()
	fmt.Fprint(identity, prefix)
	for _, part := range r.archive() {
		if part.Content == nil {
			fmt.Fprintln(identity, api.BlobOf(part.Data))
		} else {
			fmt.Fprintln(identity, *part.Content)
		}
	}
	key := string(identity.Sum(nil))
	s.mu.Lock()
	r.version = s.versions[key]
	s.mu.Unlock()
	if r.version != "" {
		return r, nil
	}
	hash := sha256.New()
	fmt.Fprint(hash, prefix)
	if err := r.writeArchive(hash); err != nil {
		return r, err
	}
	r.version = fmt.Sprintf("%.12x", hash.Sum(nil))
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.versions) >= maxVersions {
		clear(s.versions)
	}
	s.versions[key] = r.version
	return r, nil
}

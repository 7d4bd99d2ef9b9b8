package content

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rpc"
)

// ReadCall asks a manager for blobs. The response is what Store.Send writes.
var ReadCall = rpc.Download[api.Content]{
	Path: "/shoal/content/read", Who: rpc.Nodes, Where: rpc.AnyNode, Unreadable: "unreadable request for content",
}

// In a stream of blobs, one of these bytes precedes each blob.
const (
	markAbsent  = 0
	markPresent = 1
)

// Send writes a stream with those of the requested blobs that the store has.
func (s *Store) Send(w io.Writer, c api.Content) error {
	for _, b := range c.Blobs {
		if !s.Has(c.Stack, b) {
			if _, err := w.Write([]byte{markAbsent}); err != nil {
				return err
			}
			continue
		}
		if _, err := w.Write([]byte{markPresent}); err != nil {
			return err
		}
		if err := s.Copy(w, c.Stack, b); err != nil {
			return err
		}
	}
	return nil
}

// Receive stores the blobs of a stream that Send has written for the same request. It reads nothing beyond that stream.
func (s *Store) Receive(r *bufio.Reader, c api.Content) error {
	return ReadStream(r, c, func(b api.Blob) error { return s.Put(c.Stack, b, r) })
}

// ReadStream calls use for each blob in a stream that Send has written. use must read exactly the blob's data from r.
func ReadStream(r *bufio.Reader, c api.Content, use func(api.Blob) error) error {
	for _, b := range c.Blobs {
		mark, err := r.ReadByte()
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		if err == nil && mark != markAbsent {
			err = use(b)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Source is another node that may have blobs.
type Source struct {
	Name string
	// Open returns the stream that Send writes for a request.
	Open func(context.Context, api.Content) (io.ReadCloser, error)
}

// ErrLost means that every source has answered, and none has all the blobs.
var ErrLost = errdefs.ErrNotFound.WithMessage("no manager has the data")

// Fetch downloads the blobs that the store does not have, from the sources in their order. It returns ErrLost, the error
// of CheckSpace, or errdefs.ErrUnavailable if another attempt may succeed.
func (s *Store) Fetch(ctx context.Context, c api.Content, sources []Source) error {
	if c.Blobs = s.Touch(c.Stack, c.Blobs); len(c.Blobs) == 0 {
		return nil
	}
	// Tasks of one service start together, and need the same blobs.
	release, err := s.lockScope(ctx, c.Stack)
	if err != nil {
		return err
	}
	defer release()
	var failures error
	for _, source := range sources {
		if c.Blobs = s.Touch(c.Stack, c.Blobs); len(c.Blobs) == 0 {
			return nil
		}
		if err := s.CheckSpace(c.Size()); err != nil {
			return err
		}
		if err := s.fetchFrom(ctx, c, source); err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s: %w", source.Name, err))
		}
	}
	switch {
	case len(s.Touch(c.Stack, c.Blobs)) == 0:
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	case failures != nil:
		return errdefs.ErrUnavailable.WithMessage("cannot get the data from a manager: " + failures.Error())
	}
	return ErrLost
}

func (s *Store) fetchFrom(ctx context.Context, c api.Content, source Source) error {
	stream, err := source.Open(ctx, c)
	if err != nil {
		return err
	}
	return errors.Join(s.Receive(bufio.NewReader(stream), c), stream.Close())
}

// lockScope waits until no other download into a scope is running.
func (s *Store) lockScope(ctx context.Context, scope string) (release func(), err error) {
	mine := make(chan struct{})
	for {
		other, isTaken := s.downloads.LoadOrStore(scope, mine)
		if !isTaken {
			break
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return func() {
		s.downloads.Delete(scope)
		close(mine)
	}, nil
}

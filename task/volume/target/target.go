// Package target stores objects in a backup target: a local directory, an SSH host, or an S3 bucket. Every
// call eventually returns, even if the network connection is cut, and is retried after temporary failures.
package target

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync/atomic"
	"time"
)

const (
	// callTimeout aborts a call to a server that keeps the connection alive but never responds.
	callTimeout = 30 * time.Minute
	// cancelTimeout is how long a canceled call may take to clean up.
	cancelTimeout = 2 * time.Second
	// verbOpen is the operation name of the first call to a target.
	verbOpen = "open"
)

// Object is an entry of a folder.
type Object struct {
	Name     string // the name without the folder; the name of a subfolder ends with "/"
	Size     int64
	Modified time.Time // according to the target's clock
}

// backend implements the operations of Target without retries.
type backend interface {
	open(ctx context.Context) error
	put(ctx context.Context, name string, data []byte) error
	get(ctx context.Context, name string, offset, length int64) ([]byte, error)
	list(ctx context.Context, folder string) ([]Object, error)
	delete(ctx context.Context, name string) error
	close() error
}

// Target is an open backup target. It is safe for concurrent use. Object names are slash-separated relative paths.
type Target struct {
	url     string
	backend backend
	retries retryPolicy
	folder  string // folder is the prefix of all names; see Enter.
	// retrying is the last error of a call that has not returned yet.
	retrying atomic.Pointer[error]
}

// Retrying returns the error after which a call is being repeated, or nil. The call itself reports it only after minutes.
func (t *Target) Retrying() error {
	if err := t.retrying.Load(); err != nil {
		return fmt.Errorf("target %s: %w", t.url, *err)
	}
	return nil
}

// Enter makes all names relative to a folder of the target. It must be called before the target is used concurrently.
func (t *Target) Enter(folder string) { t.folder = folder + "/" }

// locate returns the name that an object or a folder has in the backend. It does not clean the name, which is checked later.
func (t *Target) locate(name string) string {
	if name == "." && t.folder != "" {
		return strings.TrimSuffix(t.folder, "/")
	}
	return t.folder + name
}

// Open connects to a backup target, and checks that its directory or bucket exists. Open never creates the
// directory or bucket, so that a mistyped path or a missing mount does not fill up the wrong disk. If an S3 server
// names another region for the bucket, Open uses that region.
func Open(ctx context.Context, c Config) (*Target, error) {
	t, err := open(ctx, c, stallTimeout, defaultRetries())
	if answer, ok := errors.AsType[*s3Error](err); ok && answer.Region != "" {
		c.S3Region = answer.Region
		return open(ctx, c, stallTimeout, defaultRetries())
	}
	return t, err
}

func open(ctx context.Context, c Config, dialer stallDialer, retries retryPolicy) (*Target, error) {
	b, err := c.backend(dialer)
	if err != nil {
		return nil, err
	}
	t := &Target{url: c.URL, backend: b, retries: retries}
	if _, err := call(ctx, t, verbOpen, ".", 0, func(ctx context.Context) (any, error) { return nil, b.open(ctx) }); err != nil {
		return nil, errors.Join(err, b.close())
	}
	return t, nil
}

// HostKey returns the key of the SSH host for Config.SSHHostKey, or "" for other targets.
func (t *Target) HostKey() string {
	if s, ok := t.backend.(*sshHost); ok {
		return s.authorizedKey()
	}
	return ""
}

// Region returns the region of the bucket for Config.S3Region, or "" for other targets.
func (t *Target) Region() string {
	if s, ok := t.backend.(*s3); ok {
		return s.region
	}
	return ""
}

// Close closes the target's connections.
func (t *Target) Close() error { return t.backend.close() }

// Put creates or replaces an object atomically, and returns once the object is on disk. An interrupted Put
// may leave a temporary object, whose name begins with a dot, in the same folder. Put may still read data
// after it has returned, so the caller must not modify data.
func (t *Target) Put(ctx context.Context, name string, data []byte) error {
	name = t.locate(name)
	_, err := call(ctx, t, "write", name, int64(len(data)), func(ctx context.Context) (any, error) {
		return nil, t.backend.put(ctx, name, data)
	})
	return err
}

// Get returns length bytes of an object starting at offset, or fewer if the object is shorter. It returns
// fs.ErrNotExist if the object does not exist.
func (t *Target) Get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	name = t.locate(name)
	return call(ctx, t, "read", name, length, func(ctx context.Context) ([]byte, error) {
		if offset < 0 || length <= 0 {
			return nil, fmt.Errorf("invalid range of %d bytes at %d", length, offset)
		}
		return t.backend.get(ctx, name, offset, length)
	})
}

// List returns the entries of a folder in no particular order. A missing folder is treated as empty.
func (t *Target) List(ctx context.Context, folder string) ([]Object, error) {
	folder = t.locate(folder)
	return call(ctx, t, "list", folder, 0, func(ctx context.Context) ([]Object, error) {
		return t.backend.list(ctx, folder)
	})
}

// Delete removes an object, if it exists.
func (t *Target) Delete(ctx context.Context, name string) error {
	name = t.locate(name)
	_, err := call(ctx, t, "remove", name, 0, func(ctx context.Context) (any, error) {
		return nil, t.backend.delete(ctx, name)
	})
	return err
}

// call runs an operation that transfers up to size bytes, and retries it after transient errors.
func call[T any](ctx context.Context, t *Target, verb, name string, size int64, op func(context.Context) (T, error)) (result T, err error) {
	if !fs.ValidPath(name) {
		return result, fmt.Errorf("target %s: invalid object name %q", t.url, name)
	}
	timeout := callTimeout + limitedTime(ctx, size)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("no answer within %s", timeout))
	defer cancel()
	var firstFailure time.Time
	var retried *error
	defer func() { t.retrying.CompareAndSwap(retried, nil) }()
	for n := 1; ctx.Err() == nil; n++ {
		if result, err = attempt(ctx, op); err == nil {
			return result, nil
		}
		if n == 1 {
			firstFailure = time.Now()
		}
		retried = new(err)
		t.retrying.Store(retried)
		var delay time.Duration
		delay, err = t.retries.next(failures{count: n, last: err, elapsed: time.Since(firstFailure), opening: verb == verbOpen})
		if err != nil {
			break
		}
		select {
		case <-time.After(delay):
		case <-ctx.Done():
		}
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if name != "." {
		err = fmt.Errorf("%s %s: %w", verb, name, err)
	}
	return result, fmt.Errorf("target %s: %w", t.url, err)
}

// attempt runs op, and stops waiting for it shortly after ctx is canceled. This is needed because a system
// call on a network file system cannot be interrupted while the server is unreachable.
func attempt[T any](ctx context.Context, op func(context.Context) (T, error)) (T, error) {
	var result, none T
	done := make(chan error, 1)
	go func() {
		var err error
		result, err = op(ctx)
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
	}
	select {
	case err := <-done:
		return result, err
	case <-time.After(cancelTimeout):
		return none, ctx.Err()
	}
}

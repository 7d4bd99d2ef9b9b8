package facts

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

// Current returns an image's current digest like Digest, but uses a HEAD request, which registries do not
// count as a pull. It uses GET only if the answer to HEAD is not enough.
func (r *Source) Current(ctx context.Context, image string, logins []string) (digest string, err error) {
	ref, err := name.ParseReference(image)
	if err != nil {
		return "", err
	}
	err = r.login(ctx, ref.Context(), logins, func(s *session) error {
		d, err := s.Head(ctx, ref)
		if needsGet(err) {
			var whole *remote.Descriptor
			if whole, err = s.Get(ctx, ref); err == nil {
				d = &whole.Descriptor
			}
		}
		if err == nil {
			digest = d.Digest.String()
		}
		return err
	})
	return digest, err
}

// needsGet reports whether a GET request may tell more than a HEAD request that has failed. Some registries do not
// support HEAD, or leave out the digest. And only the body of a refusal says that a login has expired.
func needsGet(err error) bool {
	if answer, ok := errors.AsType[*transport.Error](err); ok {
		return slices.Contains([]int{http.StatusForbidden, http.StatusMethodNotAllowed, http.StatusNotImplemented}, answer.StatusCode)
	}
	// The library has no error type for a missing header.
	return err != nil && strings.Contains(err.Error(), "response did not include")
}

// busyError is the error from a registry that is rate-limiting requests.
type busyError struct {
	error
	wait time.Duration
}

// RetryAfter returns how long the registry asked clients to wait before retrying, or 0 if it did not say.
func (e busyError) RetryAfter() time.Duration { return e.wait }

// rateLimitRecorder is an HTTP transport that records whether a registry has responded with status 429, and the
// Retry-After delay that it requested.
type rateLimitRecorder struct {
	http.RoundTripper
	mu   sync.Mutex // A lock is needed because the first request tries HTTPS and HTTP concurrently.
	busy bool
	wait time.Duration
}

func (p *rateLimitRecorder) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := p.RoundTripper.RoundTrip(r)
	if err != nil || answer.StatusCode != http.StatusTooManyRequests {
		return answer, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.busy = true
	after := answer.Header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(after, 10, 31); err == nil {
		p.wait = time.Duration(seconds) * time.Second
	} else if at, err := http.ParseTime(after); err == nil {
		p.wait = time.Until(at)
	}
	return answer, nil
}

// mark wraps an error in a busyError with the requested retry delay, if the registry has responded with status 429.
func (p *rateLimitRecorder) mark(err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil || !p.busy {
		return err
	}
	return busyError{err, p.wait}
}

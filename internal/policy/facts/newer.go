package facts

import (
	"context"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
)

// maxTags bounds the list of a repository. The largest on Docker Hub have some ten thousand.
const maxTags = 200_000

// Current is like Digest, by a HEAD request, which registries do not count as a pull.
func (r *Source) Current(ctx context.Context, image string, logins []string) (digest string, err error) {
	ref, err := name.ParseReference(image)
	if err != nil {
		return "", err
	}
	err = r.login(ctx, ref.Context(), logins, func(s *session) error {
		d, err := s.Head(ctx, ref)
		if err == nil {
			digest = d.Digest.String()
		}
		return err
	})
	return digest, err
}

// Tags returns those of a repository.
func (r *Source) Tags(ctx context.Context, repository string, logins []string) (tags []string, err error) {
	repo, err := name.NewRepository(repository)
	if err != nil {
		return nil, err
	}
	err = r.login(ctx, repo, logins, func(s *session) error {
		tags = nil
		pages, err := s.Lister(ctx, repo)
		for err == nil && pages.HasNext() && len(tags) < maxTags {
			page, failed := pages.Next(ctx)
			if err = failed; err == nil {
				tags = append(tags, page.Tags...)
			}
		}
		return err
	})
	return tags, err
}

// busyError is the answer of a registry that is asked too often.
type busyError struct {
	error
	wait time.Duration
}

// RetryAfter returns how long the registry wants to be left alone; 0 if it has not said.
func (e busyError) RetryAfter() time.Duration { return e.wait }

// polite notes whether a registry has answered 429, and what it has asked for.
type polite struct {
	http.RoundTripper
	mu   sync.Mutex // the first request tries HTTPS and HTTP at once
	busy bool
	wait time.Duration
}

func (p *polite) RoundTrip(r *http.Request) (*http.Response, error) {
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

// mark adds to an error what the registry has asked for.
func (p *polite) mark(err error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil || !p.busy {
		return err
	}
	return busyError{err, p.wait}
}

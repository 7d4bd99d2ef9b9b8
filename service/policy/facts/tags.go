package facts

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
)

// These constants limit how many tags of an image repository are listed. The largest repositories on Docker Hub have
// a few tens of thousands of tags.
const (
	maxTags     = 200_000
	maxTagPages = 4000
	// firstTagsQuery asks for the largest page that Amazon ECR allows.
	firstTagsQuery = "n=1000"
)

// Tags returns the tags of an image repository.
func (r *Source) Tags(ctx context.Context, repository string, logins []string) (tags []string, err error) {
	repo, err := name.NewRepository(repository)
	if err != nil {
		return nil, err
	}
	err = r.login(ctx, repo, logins, func(s *session) (err error) {
		tags, err = s.tags(ctx, repo)
		return err
	})
	return tags, err
}

// tags reads all pages of a repository's tags. The registry library's own list fails at the second page if the
// registry has redirected the request, or uses HTTPS on a private IP address.
func (s *session) tags(ctx context.Context, repo name.Repository) (tags []string, err error) {
	client, err := s.listClient(ctx, repo)
	if err != nil {
		return nil, err
	}
	next := &url.URL{Scheme: repo.Scheme(), Host: repo.RegistryStr(), Path: "/v2/" + repo.RepositoryStr() + "/tags/list", RawQuery: firstTagsQuery}
	for range maxTagPages {
		page, following, err := tagsPage(ctx, client, next)
		if err != nil {
			return nil, err
		}
		tags = append(tags, page...)
		if following == nil || len(tags) >= maxTags {
			return tags, nil
		}
		next = following
	}
	return nil, fmt.Errorf("the list of tags has more than %d pages", maxTagPages)
}

// tagsPage returns one page of tags, and the URL of the next page if there is one.
func tagsPage(ctx context.Context, client *http.Client, at *url.URL) (tags []string, next *url.URL, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, at.String(), nil)
	if err != nil {
		return nil, nil, err
	}
	answer, err := client.Do(r)
	if err != nil {
		return nil, nil, err
	}
	defer answer.Body.Close()
	if err := transport.CheckError(answer, http.StatusOK); err != nil {
		return nil, nil, err
	}
	var page struct{ Tags []string }
	if err := json.NewDecoder(answer.Body).Decode(&page); err != nil {
		return nil, nil, fmt.Errorf("parse the list of tags: %w", err)
	}
	next, err = nextPage(answer.Request.URL, answer.Header.Values("Link"))
	return page.Tags, next, err
}

package builder

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"sync"
	"time"

	"shoal/internal/api"
)

// claimTag returns an error if a build would move a tag. If the request repeats a build that has succeeded, it returns
// that image's ID: the client's connection may have broken before the result. The caller holds the context, so no other
// build of the same request is running.
func (b *Builder) claimTag(ctx context.Context, r *api.BuildRequest, files *Files) (id string, err error) {
	found, err := b.engine.Image(ctx, r.Image(), nil)
	if err != nil {
		return "", err
	}
	if !b.tags.claim(r.Image(), fingerprintOf(*r, files), found.ID != "", time.Now()) {
		return "", fmt.Errorf("image %s belongs to another build, and a build cannot replace it: deploy again to get a new tag", r.Image())
	}
	return found.ID, nil
}

// fingerprint identifies a request together with its files.
type fingerprint [sha256.Size]byte

func fingerprintOf(r api.BuildRequest, files *Files) fingerprint {
	r.Logins = nil // the cluster's logins may change between two attempts
	sum := sha256.New()
	_ = json.NewEncoder(sum).Encode([]any{r, files.list}) // texts and numbers always encode
	return fingerprint(sum.Sum(nil))
}

// tagOwnerTTL is longer than a build and the client's attempts to repeat it.
const tagOwnerTTL = 2 * api.MaxBuildTime

// tagOwners remembers which request each recent image name belongs to. The zero value is ready.
type tagOwners struct {
	mu     sync.Mutex
	byName map[string]tagOwner
}

type tagOwner struct {
	request fingerprint
	expires time.Time
}

// claim reports whether a name belongs to a request. A name that is unknown here and to the engine becomes the request's.
func (t *tagOwners) claim(name string, request fingerprint, exists bool, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.byName, func(_ string, o tagOwner) bool { return now.After(o.expires) })
	owner, known := t.byName[name]
	if known && owner.request != request || !known && exists {
		return false
	}
	if t.byName == nil {
		t.byName = map[string]tagOwner{}
	}
	t.byName[name] = tagOwner{request: request, expires: now.Add(tagOwnerTTL)}
	return true
}

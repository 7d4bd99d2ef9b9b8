package builder

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// claimTag returns an error if a build would overwrite an image tag that belongs to another build. If the
// request repeats a build that has already succeeded, claimTag returns the ID of that image, because the
// client's connection may have broken before the client got the result. The caller must hold the lock on the
// build context, so that no other build of the same request is running.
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

// fingerprint is a hash that identifies a build request together with its files.
type fingerprint [sha256.Size]byte

func fingerprintOf(r api.BuildRequest, files *Files) fingerprint {
	r.Logins = nil // exclude the cluster's registry credentials, which may change between two attempts
	sum := sha256.New()
	_ = json.NewEncoder(sum).Encode([]any{r, files.list}) // encoding strings and numbers cannot fail
	return fingerprint(sum.Sum(nil))
}

// tagOwnerTTL is how long an image tag stays reserved for a build request. It is longer than a build plus the
// client's retries.
const tagOwnerTTL = 2 * api.MaxBuildTime

// tagOwners records which build request owns each recently built image name. The zero value is ready to use.
type tagOwners struct {
	mu     sync.Mutex
	byName map[string]tagOwner
}

type tagOwner struct {
	request fingerprint
	expires time.Time
}

// claim reports whether an image name belongs to the given build request. If the name has no owner and the
// engine has no image with that name, the request becomes the owner.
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

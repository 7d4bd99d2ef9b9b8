package remote

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/outbound"
)

const (
	// loginFor is how long a registry's answer counts for all nodes with the same credentials.
	loginFor = time.Hour
	// slowAfter is how long nodes may pull without a result before others do so, too.
	slowAfter = 30 * time.Second
	// maxKinds limits how many kinds of engines share an image: nodes could invent more than there is memory for.
	maxKinds = 16
	// proofTime limits how long the registry may take to say what a digest means.
	proofTime = 3 * time.Second
	// proofAgain is when it is asked again after it did not say.
	proofAgain = time.Minute
)

// Manifests asks registries what digests mean.
type Manifests interface {
	// ImageProofs returns a proof for each image that a digest means on engines of a kind.
	ImageProofs(ctx context.Context, image, kind string, logins []string) ([]api.ImageProof, error)
}

// imageTurns decides on the leader which nodes get an image from its registry. Nodes whose tasks have the
// same image and credentials wait, and get it from each other. A new leader begins anew, which costs
// another request to the registry. The zero value is ready.
type imageTurns struct {
	mu sync.Mutex
	of map[turnKey]*imageTurn
}

// turnKey identifies requests to registries that have the same answer.
type turnKey struct {
	image, kind string
	login       [sha256.Size]byte
}

type imageTurn struct {
	pulling map[string]bool // by node ID
	doubled int             // how often the number of nodes that may pull was doubled
	since   time.Time       // when that was, or when the first node began
	id      string          // the image that the registry gave, as a node reports; "" for none yet
	began   time.Time
	proofs  func() []api.ImageProof // asks the registry when it is first called
	asked   time.Time               // when proofs was set
}

// next answers a node. pulls reports whether another one still prepares a task with the image.
func (t *imageTurns) next(key turnKey, nodeID string, r api.ImageTurnRequest, now time.Time, pulls func(nodeID string) bool) (id, wait string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.of, func(_ turnKey, old *imageTurn) bool { return now.Sub(old.began) >= loginFor })
	turn := t.of[key]
	if turn == nil {
		kinds := 0
		for k := range t.of {
			if k.image == key.image && k.login == key.login {
				kinds++
			}
		}
		if kinds >= maxKinds {
			return "", ""
		}
		turn = &imageTurn{pulling: map[string]bool{}, began: now}
		if t.of == nil {
			t.of = map[turnKey]*imageTurn{}
		}
		t.of[key] = turn
	}
	switch {
	case r.Pulled != "" || r.Failed:
		if !turn.pulling[nodeID] {
			return "", "" // only nodes that were asked to pull have a say
		}
		delete(turn.pulling, nodeID)
		if r.Failed {
			turn.doubled, turn.since = turn.doubled+1, now
		} else {
			turn.id, turn.doubled = r.Pulled, 0
		}
		return "", ""
	case r.Missed != "" && r.Missed == turn.id:
		turn.id = ""
	}
	if turn.id != "" {
		return turn.id, ""
	}
	for other := range turn.pulling {
		if other != nodeID && !pulls(other) {
			delete(turn.pulling, other)
		}
	}
	// The cause of a failure, or of a slow pull, may be the node's own.
	if len(turn.pulling) == 0 {
		turn.since = now
	} else if now.Sub(turn.since) >= slowAfter {
		turn.doubled, turn.since = turn.doubled+1, now
	}
	if turn.pulling[nodeID] || len(turn.pulling) < 1<<min(turn.doubled, 20) {
		turn.pulling[nodeID] = true
		return "", ""
	}
	for other := range turn.pulling {
		wait = max(wait, other)
	}
	return "", wait
}

// proofs returns what the registry has under a key's digest; none if it does not say. Nodes that need
// the image at the same time share a request.
func (t *imageTurns) proofs(key turnKey, now time.Time, ask func() []api.ImageProof) []api.ImageProof {
	t.mu.Lock()
	turn := t.of[key]
	if turn == nil {
		t.mu.Unlock()
		return nil
	}
	if turn.proofs == nil {
		turn.proofs, turn.asked = sync.OnceValue(ask), now
	}
	get := turn.proofs
	t.mu.Unlock()
	found := get() // ask has a time limit
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(found) == 0 && now.Sub(turn.asked) >= proofAgain {
		turn.proofs = nil
	}
	return found
}

// gave returns the keys for which nodes report that the registry gave an image.
func (t *imageTurns) gave(imageID string, now time.Time) (keys []turnKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, turn := range t.of {
		if turn.id == imageID && now.Sub(turn.began) < loginFor {
			keys = append(keys, key)
		}
	}
	return keys
}

// ImageTurn answers a node that needs an image with a digest.
func (n *Nodes) ImageTurn(ctx context.Context, nodeID string, r api.ImageTurnRequest) (out api.ImageTurn, err error) {
	v := n.Store.View()
	task, ok := pinnedTask(v, nodeID, r.Image)
	if !ok {
		return out, errdefs.ErrPermissionDenied.WithMessage("this node has no task that needs image " + r.Image)
	}
	key := turnKey{r.Image, r.Kind, task.login}
	out.ID, out.Wait = n.turns.next(key, nodeID, r, time.Now(), func(other string) bool {
		theirs, _ := pinnedTask(v, other, r.Image)
		node, ok := v.Nodes.Get(other)
		return ok && theirs.preparing && node.Status.State != swarm.NodeStateDown
	})
	switch {
	case out.ID != "":
		out.Proof, ok = n.proof(ctx, key, task, out.ID)
	case out.Wait != "":
		ok = len(n.proofs(ctx, key, task)) > 0 // otherwise, waiting would be in vain
	}
	if !ok {
		return api.ImageTurn{}, nil
	}
	if node, ok := v.Nodes.Get(out.Wait); ok {
		out.Wait = node.Description.Hostname
	}
	return out, nil
}

// proofs asks the registry itself: a node could report any image, or one that the credentials do not open.
func (n *Nodes) proofs(ctx context.Context, key turnKey, task pinned) []api.ImageProof {
	if n.Manifests == nil {
		return nil
	}
	return n.turns.proofs(key, time.Now(), func() []api.ImageProof {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), proofTime) // others may wait for the same answer
		defer cancel()
		found, err := n.Manifests.ImageProofs(outbound.WithLimit(ctx, task.limit), key.image, key.kind, task.logins)
		if err != nil {
			n.Log.Info("cannot verify an image; each node pulls it", zap.String("image", key.image), zap.Error(err))
		}
		return found
	})
}

// proof returns the proof that a key's digest means an image.
func (n *Nodes) proof(ctx context.Context, key turnKey, task pinned, id string) (api.ImageProof, bool) {
	for _, p := range n.proofs(ctx, key, task) {
		if p.Proves(key.image, id, key.kind) {
			return p, true
		}
	}
	return api.ImageProof{}, false
}

// mayHavePulled reports whether a node may get an image from others, because a registry gives it to those
// with the same credentials.
func (n *Nodes) mayHavePulled(ctx context.Context, v *store.View, nodeID, imageID string) bool {
	for _, key := range n.turns.gave(imageID, time.Now()) {
		if task, ok := pinnedTask(v, nodeID, key.image); ok && task.login == key.login {
			if _, ok := n.proof(ctx, key, task, imageID); ok {
				return true
			}
		}
	}
	return false
}

// pinned is what the leader knows of a node's tasks with an image.
type pinned struct {
	logins    []string // credentials for its registry
	login     [sha256.Size]byte
	limit     *api.OutboundLimit // for requests to its registry
	preparing bool               // one of them has no container yet
}

// pinnedTask finds a node's tasks with an image that has a digest.
func pinnedTask(v *store.View, nodeID, image string) (out pinned, ok bool) {
	if !strings.Contains(image, "@") {
		return out, false
	}
	for t := range v.Tasks.By(store.ByNode, nodeID) {
		r, found := v.Revisions.Get(t.Revision)
		if !found || api.Terminal(t.Status.State) || r.Spec.TaskTemplate.ContainerSpec == nil || r.Spec.TaskTemplate.ContainerSpec.Image != image {
			continue
		}
		if !ok {
			given, guarded := "", true
			if s, found := v.Services.Get(t.ServiceID); found {
				given = s.RegistryAuthFor(image)
				guarded = s.HasGuardedImages(t)
			}
			// A port in host mode may belong to another program on the leader than on the task's node.
			out.limit = v.ImageLimit("", &r.Spec, guarded)
			text, _ := json.Marshal([]string{v.RegistryAuth(image), given}) // strings always encode
			out.login, out.logins, ok = sha256.Sum256(text), v.RegistryAuths(image, given), true
		}
		out.preparing = out.preparing || api.Before(t.Status.State, swarm.TaskStateReady)
	}
	return out, ok
}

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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const (
	// pullResultTTL is how long the result of one node's pull from a registry stays valid for all nodes with the
	// same registry credentials.
	pullResultTTL = time.Hour
	// slowAfter is how long nodes may pull an image without finishing before more nodes are allowed to pull
	// it from the registry.
	slowAfter = 30 * time.Second
	// maxKinds limits the number of engine kinds (combinations of platform and image store) that are tracked
	// per image. Without a limit, nodes could exhaust the leader's memory by reporting made-up kinds.
	maxKinds = 16
	// proofTimeout is the timeout for asking the registry which images a digest refers to.
	proofTimeout = 3 * time.Second
	// proofRetryDelay is how long the leader waits before it asks the registry about a digest again after a failed
	// request.
	proofRetryDelay = time.Minute
)

// Manifests asks registries which images a digest refers to.
type Manifests interface {
	// ImageProofs returns a proof for each image that a digest refers to on Docker engines of the given kind
	// (platform and image store). A proof consists of the registry's manifests, which link the digest to an
	// image ID.
	ImageProofs(ctx context.Context, image, kind string, logins []string) ([]api.ImageProof, error)
}

// imageTurns runs on the leader and decides which nodes pull an image from its registry. The other nodes
// whose tasks use the same image and credentials wait, and then download the image from each other. The state
// is lost when the leader changes, which costs one more request to the registry. The zero value is ready to
// use.
type imageTurns struct {
	mu sync.Mutex
	of map[turnKey]*imageTurn
}

// turnKey identifies a group of registry requests that get the same answer: same image, engine kind and credentials.
type turnKey struct {
	image, kind string
	login       [sha256.Size]byte
}

type imageTurn struct {
	pulling map[string]bool // the nodes that are pulling, keyed by node ID
	doubled int             // how many times the number of nodes that may pull has been doubled
	since   time.Time       // when the number of pulling nodes was last doubled, or when the first node began to pull
	id      string          // ID of the image that a node reports to have pulled from the registry; "" if there is none yet
	began   time.Time
	proofs  func() []api.ImageProof // queries the registry on the first call and caches the result
	asked   time.Time               // when the registry query for the image's manifests (the proofs field) was created
}

// next handles a node's request to pull an image. It returns the ID of the image if a node has already pulled
// it, or else the node to wait for; both are empty if the node should pull the image itself. pulls reports
// whether another node is still preparing a task with the image.
func (t *imageTurns) next(key turnKey, nodeID string, r api.ImageTurnRequest, now time.Time, pulls func(nodeID string) bool) (id, wait string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.of, func(_ turnKey, old *imageTurn) bool { return now.Sub(old.began) >= pullResultTTL })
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
			return "", "" // Only reports from nodes that were told to pull are accepted.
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
	// A failed or slow pull may be caused by the pulling node itself, so more nodes are allowed to try.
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

// proofs returns the registry's manifests that link the image digest in key to image IDs, or nothing if the
// registry does not answer. Nodes that need the image at the same time share one registry request.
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
	found := get() // This cannot block forever, because the ask function has a timeout.
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(found) == 0 && now.Sub(turn.asked) >= proofRetryDelay {
		turn.proofs = nil
	}
	return found
}

// keysForImage returns the keys of the pulls for which a node has reported that the registry returned the given image.
func (t *imageTurns) keysForImage(imageID string, now time.Time) (keys []turnKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, turn := range t.of {
		if turn.id == imageID && now.Sub(turn.began) < pullResultTTL {
			keys = append(keys, key)
		}
	}
	return keys
}

// ImageTurn tells a node that needs an image pinned by digest whether to pull it from the registry, wait for
// another node, or download it from other nodes.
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
		// Without the registry's manifests, the node could not verify and use another node's image, so
		// waiting would be pointless.
		ok = len(n.proofs(ctx, key, task)) > 0
	}
	if !ok {
		return api.ImageTurn{}, nil
	}
	if node, ok := v.Nodes.Get(out.Wait); ok {
		out.Wait = node.Description.Hostname
	}
	return out, nil
}

// proofs asks the registry directly which images a digest refers to. A node's report cannot be trusted: the
// node could name any image, including one to which the credentials give no access.
func (n *Nodes) proofs(ctx context.Context, key turnKey, task pinned) []api.ImageProof {
	if n.Manifests == nil {
		return nil
	}
	return n.turns.proofs(key, time.Now(), func() []api.ImageProof {
		// Other requests may wait for the same answer, so one caller must not cancel it.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), proofTimeout)
		defer cancel()
		found, err := n.Manifests.ImageProofs(outbound.WithLimit(ctx, task.limit), key.image, key.kind, task.logins)
		if err != nil {
			n.Log.Info("cannot verify an image; each node pulls it", zap.String("image", key.image), zap.Error(err))
		}
		return found
	})
}

// proof returns the registry's manifests that prove that the image digest in key refers to the image with the
// given ID.
func (n *Nodes) proof(ctx context.Context, key turnKey, task pinned, id string) (api.ImageProof, bool) {
	for _, p := range n.proofs(ctx, key, task) {
		if p.Proves(key.image, id, key.kind) {
			return p, true
		}
	}
	return api.ImageProof{}, false
}

// mayHavePulled reports whether a node may download an image from other nodes because the registry serves
// that image for the same credentials that the node's task has.
func (n *Nodes) mayHavePulled(ctx context.Context, v *store.View, nodeID, imageID string) bool {
	for _, key := range n.turns.keysForImage(imageID, time.Now()) {
		if task, ok := pinnedTask(v, nodeID, key.image); ok && task.login == key.login {
			if _, ok := n.proof(ctx, key, task, imageID); ok {
				return true
			}
		}
	}
	return false
}

// pinned holds what the leader knows about a node's tasks that use an image pinned by digest.
type pinned struct {
	logins    []string // credentials for the image's registry
	login     [sha256.Size]byte
	limit     *api.OutboundLimit // restricts requests to the image's registry
	preparing bool               // at least one of the tasks has no container yet
}

// pinnedTask collects information about a node's tasks that use the given image, which must be pinned by digest.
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
			// A host-mode port may belong to a different program on the leader than on the task's node.
			out.limit = v.ImageLimit("", &r.Spec, guarded)
			text, _ := json.Marshal([]string{v.RegistryAuth(image), given}) // Encoding strings cannot fail.
			out.login, out.logins, ok = sha256.Sum256(text), v.RegistryAuths(image, given), true
		}
		out.preparing = out.preparing || api.Before(t.Status.State, swarm.TaskStateReady)
	}
	return out, ok
}

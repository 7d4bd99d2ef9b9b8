package imagecopies

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func (w *world) upgradeNodes() {
	for _, id := range slices.Sorted(maps.Keys(w.engines)) {
		w.editNode(id, func(n *api.Node) { n.Features = api.Features() })
	}
}

// storing returns the nodes that have an image in their content stores.
func (w *world) storing(image string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var nodes []string
	for _, id := range slices.Sorted(maps.Keys(w.engines)) {
		if at, ok := w.engines[id].stored[image]; ok && !time.Now().Before(at) {
			nodes = append(nodes, id)
		}
	}
	return strings.Join(nodes, " ")
}

func TestDeploymentWaitsUntilTwoNodesStoreTheImage(t *testing.T) {
	inWorld(t, "a b c", func(w *world) {
		w.upgradeNodes()
		w.build("c", "x")
		w.deploy("web", "x")
		began := time.Now()
		if copying := w.controller.AwaitCopies(w.t.Context(), "shop"); len(copying) > 0 || w.storing("x") != "a c" {
			t.Errorf("after %s, the image is stored on %q, and %v are copying", time.Since(began), w.storing("x"), copying)
		}
		w.after(time.Minute, "x>a")

		// Neither a further copy nor a prune makes a third node store the image.
		w.build("b", "x")
		w.depose()
		w.lead()
		w.prune("a")
		w.prune("c")
		w.after(time.Hour)
		w.reports("")
		if got := w.storing("x"); got != "a c" {
			t.Errorf("the image is stored on %q", got)
		}
	})
}

func TestDeploymentDoesNotWaitForASlowCopy(t *testing.T) {
	inWorld(t, "a b", func(w *world) {
		w.upgradeNodes()
		w.build("a", "huge")
		w.deploy("web", "huge")
		if copying := w.controller.AwaitCopies(w.t.Context(), "shop"); !slices.Equal(copying, []string{"web"}) {
			t.Errorf("copying: %v", copying)
		}
	})
}

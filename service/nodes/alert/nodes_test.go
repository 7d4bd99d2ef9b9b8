package alert

import (
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestFlappingAndClonedNodes(t *testing.T) {
	inWorld(t, func(w *world) {
		change := func(edit func(*api.Node)) {
			n, _ := w.Control.View().Nodes.Get("node1")
			n = api.Clone(n)
			edit(n)
			w.Put(n)
		}
		change(func(n *api.Node) { n.Outages.Flapping = true })
		w.expect(time.Minute, "+flapping n1")
		change(func(n *api.Node) { n.Duplicate.Addr = "192.0.2.2" })
		w.expect(time.Minute, "+clone n1")
		change(func(n *api.Node) { n.Outages, n.Duplicate = api.Outages{}, api.Duplicate{} })
		w.expect(time.Minute, "-flapping n1, -clone n1")
	})
}

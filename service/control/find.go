package control

import (
	"fmt"
	"iter"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Find looks up an object as Docker does: by ID, then by exact name, then by a prefix
// of the ID that is unique.
func Find[T api.Object](t *store.Table[T], kind api.Kind, ref string, named iter.Seq[T]) (T, error) {
	var none T
	if ref == "" {
		return none, NotFound(kind, ref)
	}
	if o, ok := t.Get(ref); ok {
		return o, nil
	}
	for _, candidates := range []iter.Seq[T]{named, t.Prefix(ref)} {
		found, count := none, 0
		for o := range candidates {
			found = o
			count++
		}
		switch {
		case count == 1:
			return found, nil
		case count > 1:
			return none, Invalid("%s %s is ambiguous (%d matches found)", kind, ref, count)
		}
	}
	return none, NotFound(kind, ref)
}

// FindNode looks up a node by ID, name or ID prefix.
func FindNode(v *store.View, ref string) (*api.Node, error) {
	node, err := Find(&v.Nodes, api.KindNode, ref, v.Nodes.By(store.ByName, ref))
	if err == nil || ref == "" {
		return node, err
	}
	// A machine that replaces a lost node often has the same hostname.
	var matches []string
	for n := range v.Nodes.By(store.ByName, ref) {
		matches = append(matches, fmt.Sprintf("%s (%s)", n.ID, n.Status.State))
	}
	if len(matches) == 0 {
		return nil, err
	}
	return nil, Invalid("%v: use one of the IDs %s", err, strings.Join(matches, ", "))
}

// FindService looks up a service by ID, name or ID prefix.
func FindService(v *store.View, ref string) (*api.Service, error) {
	return Find(&v.Services, api.KindService, ref, v.Services.By(store.ByName, ref))
}

// FindNetwork looks up a network by ID, name or ID prefix.
func FindNetwork(v *store.View, ref string) (*api.Network, error) {
	return Find(&v.Networks, api.KindNetwork, ref, v.Networks.By(store.ByName, ref))
}

// FindTask looks up a task by ID, ID prefix, or the name of its container, such as web.1.<task id>.
func FindTask(v *store.View, ref string) (*api.Task, error) {
	return Find(&v.Tasks, api.KindTask, ref, func(yield func(*api.Task) bool) {
		id := ref[lastDot(ref)+1:]
		if t, ok := v.Tasks.Get(id); ok && TaskName(v, t) == ref {
			yield(t)
		}
	})
}

func lastDot(s string) int {
	for i := len(s) - 1; i >= 0; i-- {
		if s[i] == '.' {
			return i
		}
	}
	return -1
}

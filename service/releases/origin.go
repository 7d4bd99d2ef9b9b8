package releases

import (
	"encoding/json"
	"strings"

	"shoal/cluster/api"
	"shoal/cluster/store"
)

// The origin of a stack is stored in one more hidden config, next to the stack's releases. It is not part of a spec or
// of a release, so a new origin changes no service, and a rollback does not bring back an old origin.
const (
	originName  = "origin"
	originLabel = "origin" // the api.Origin, as JSON
)

// Origin returns the recorded origin of a stack, or the zero value.
func Origin(v *store.View, stack string) (origin api.Origin) {
	if f, ok := v.Configs.One(store.ByName, folder(stack)+originName); ok {
		_ = json.Unmarshal([]byte(f.Spec.Labels[originLabel]), &origin) // An unreadable origin is unknown.
	}
	return origin
}

// PutOrigin records the origin of a stack.
func PutOrigin(tx *store.Tx, stack string, origin api.Origin) error {
	text, err := json.Marshal(origin)
	if err != nil {
		return err
	}
	name := folder(stack) + originName
	f := &api.File{Meta: api.Meta{ID: api.NewID()}, Of: api.KindConfig, Number: 1}
	if old, ok := tx.Configs.One(store.ByName, name); ok {
		f = api.Clone(old)
	}
	f.Spec.Name = name
	f.Spec.Labels = map[string]string{originLabel: string(text)}
	return tx.Put(f)
}

// OrphanedOrigins returns the configs that hold the origins of stacks without releases.
func OrphanedOrigins(v *store.View) (out []*api.File) {
	previous := ""
	for f := range configsWithPrefix(v, api.ReleasePrefix) {
		// The names of releases end with a number, so they are sorted before the origin of the same stack.
		stack := StackOf(f)
		if stack != previous && strings.HasSuffix(f.Spec.Name, "/"+originName) {
			out = append(out, f)
		}
		previous = stack
	}
	return out
}

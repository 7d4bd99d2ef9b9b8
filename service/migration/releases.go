package migration

import (
	"context"
	"encoding/json"
	"net/url"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// releasePrefix starts the names of the configs in which releases 0.3.0 and 0.4.0 store the history of stacks, with the
// fields in labels. The escaped name of the stack follows, then a slash, and "origin", "sequence" or a release's number.
const releasePrefix = "acme/releases/"

// convertReleases replaces those configs with objects of their own kinds. An object keeps its ID, so the chunks of a
// release need no conversion.
func convertReleases(ctx context.Context, s *store.Store) error {
	return s.UpdateEach(ctx, releaseConfigs(s.View()), func(tx *store.Tx, id string) error {
		config, exists := tx.Configs.Get(id)
		if !exists {
			return nil
		}
		o, isSuperseded := objectOf(&tx.View, config)
		if o == nil {
			return nil // A damaged config stays as it is, hidden from clients.
		}
		if err := tx.Delete(api.KindConfig, id); err != nil {
			return err
		}
		if !isSuperseded {
			return tx.Put(o)
		}
		if r, isRelease := o.(*api.StoredRelease); isRelease {
			return releases.Delete(tx, r)
		}
		return nil
	})
}

func releaseConfigs(v *store.View) (ids []string) {
	for name, id := range v.Configs.KeysFrom(store.ByName, releasePrefix) {
		if !strings.HasPrefix(name, releasePrefix) {
			break
		}
		ids = append(ids, id)
	}
	return ids
}

// objectOf returns the object that a config stores, or nil if the config is damaged. It also reports whether the object
// already exists in the current form: release 0.5.0 could create both forms while its cluster version rose.
func objectOf(v *store.View, config *api.File) (o api.Object, isSuperseded bool) {
	escaped, name, _ := strings.Cut(strings.TrimPrefix(config.Spec.Name, releasePrefix), "/")
	stack, err := url.PathUnescape(escaped)
	if err != nil {
		return nil, false
	}
	labels := config.Spec.Labels
	switch name {
	case "sequence":
		last, lastErr := strconv.ParseUint(labels["last"], 10, 64)
		winner, winnerErr := strconv.ParseUint(labels["winner"], 10, 64)
		if lastErr != nil || winnerErr != nil {
			return nil, false
		}
		_, isSuperseded = v.DeploymentOrders.One(store.ByName, stack)
		return &api.DeploymentOrder{Meta: config.Meta, Stack: stack, Last: last, Winner: winner}, isSuperseded
	case "origin":
		origin := &api.StoredStack{Meta: config.Meta, Stack: stack}
		if json.Unmarshal([]byte(labels["origin"]), &origin.Origin) != nil {
			return nil, false
		}
		_, isSuperseded = v.StoredStacks.One(store.ByName, stack)
		return origin, isSuperseded
	}
	r := &api.StoredRelease{
		Meta:         config.Meta,
		Stack:        stack,
		RefusedSince: labels["refused"] != "",
		FileIDs:      strings.Fields(labels["files"]),
		StateChunks:  config.Pieces,
		StateSize:    config.Size,
		FirstSaved:   config.CreatedAt,
	}
	if json.Unmarshal([]byte(labels["release"]), &r.Release) != nil {
		return nil, false
	}
	_, isSuperseded = v.Releases.One(store.ByName, store.ReleaseKey(stack, r.Number))
	return r, isSuperseded
}

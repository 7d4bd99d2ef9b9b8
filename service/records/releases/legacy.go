package releases

import (
	"encoding/json"
	"iter"
	"net/url"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// This file reads the data of releases 0.3.0 and 0.4.0 until it is converted. They store each object as a config with a
// name that is hidden from clients, and with its fields in labels. An object has the same ID in both forms, so the chunks
// of a release need no conversion.

const (
	legacyKind   = api.KindConfig
	legacyPrefix = "acme/releases/"

	// The name of a config ends with the number of a release, or with one of these words.
	originName = "origin"
	orderName  = "sequence"

	releaseLabel = "release" // the api.Release, as JSON
	filesLabel   = "files"   // the IDs of the release's secrets and configs, separated by spaces
	refusedLabel = "refused"
	originLabel  = "origin" // the api.Origin, as JSON
	lastLabel    = "last"
	winnerLabel  = "winner"
)

func folder(stack string) string { return legacyPrefix + url.PathEscape(stack) + "/" }

func legacyStackOf(o api.Object) string {
	f, ok := o.(*api.File)
	if !ok || f.Of != legacyKind || !strings.HasPrefix(f.Spec.Name, legacyPrefix) {
		return ""
	}
	escaped, _, _ := strings.Cut(strings.TrimPrefix(f.Spec.Name, legacyPrefix), "/")
	stack, _ := url.PathUnescape(escaped) // This cannot fail, because the function folder has escaped the name.
	return stack
}

// legacyConfigs iterates over the configs whose names start with prefix.
func legacyConfigs(v *store.View, prefix string) iter.Seq[*api.File] {
	return func(yield func(*api.File) bool) {
		for name, id := range v.Configs.KeysFrom(store.ByName, prefix) {
			if !strings.HasPrefix(name, prefix) {
				return
			}
			if f, ok := v.Configs.Get(id); ok && !yield(f) {
				return
			}
		}
	}
}

// legacyObjects iterates over the objects of one type in the configs whose names start with prefix.
func legacyObjects[T api.Object](v *store.View, prefix string) iter.Seq[T] {
	return func(yield func(T) bool) {
		for f := range legacyConfigs(v, prefix) {
			if o, ok := fromLegacy(f).(T); ok && !isSuperseded(v, o) && !yield(o) {
				return
			}
		}
	}
}

// isSuperseded reports whether the object of a config also exists in the current form. Release 0.5.0 could create it
// in both forms while the cluster version rose, because no index of the store spans two kinds.
func isSuperseded(v *store.View, o api.Object) (exists bool) {
	switch o := o.(type) {
	case *api.StoredRelease:
		_, exists = v.Releases.One(store.ByName, store.ReleaseKey(o.Stack, o.Number))
	case *api.StackOrigin:
		_, exists = v.StackOrigins.One(store.ByName, o.Stack)
	case *api.DeploymentOrder:
		_, exists = v.DeploymentOrders.One(store.ByName, o.Stack)
	}
	return exists
}

// fromLegacy returns the object that a config stores, or nil if its labels are damaged.
func fromLegacy(f *api.File) api.Object {
	stack, labels := legacyStackOf(f), f.Spec.Labels
	switch strings.TrimPrefix(f.Spec.Name, folder(stack)) {
	case orderName:
		last, lastErr := strconv.ParseUint(labels[lastLabel], 10, 64)
		winner, winnerErr := strconv.ParseUint(labels[winnerLabel], 10, 64)
		if lastErr != nil || winnerErr != nil {
			return nil
		}
		return &api.DeploymentOrder{Meta: f.Meta, Stack: stack, Last: last, Winner: winner}
	case originName:
		origin := &api.StackOrigin{Meta: f.Meta, Stack: stack}
		if json.Unmarshal([]byte(labels[originLabel]), &origin.Origin) != nil {
			return nil
		}
		return origin
	}
	r := &api.StoredRelease{
		Meta:         f.Meta,
		Stack:        stack,
		RefusedSince: labels[refusedLabel] != "",
		FileIDs:      strings.Fields(labels[filesLabel]),
		StateChunks:  f.Pieces,
		StateSize:    f.Size,
		FirstSaved:   f.CreatedAt,
	}
	if json.Unmarshal([]byte(labels[releaseLabel]), &r.Release) != nil {
		return nil
	}
	return r
}

// deleteLegacy removes the config of an object, if it has one.
func deleteLegacy(tx *store.Tx, o api.Object) error { return tx.Delete(legacyKind, o.GetMeta().ID) }

// asStored returns the config that stores an object, or the object itself if it is stored in the current form.
func asStored(v *store.View, o api.Object) api.Object {
	if f, ok := v.Configs.Get(o.GetMeta().ID); ok {
		return f
	}
	return o
}

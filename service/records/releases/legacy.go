package releases

import (
	"encoding/json"
	"fmt"
	"iter"
	"net/url"
	"strconv"
	"strings"

	"shoal/cluster/api"
	"shoal/cluster/store"
)

// This file is the adapter for releases 0.3.0 and 0.4.0, whose managers stop at a kind that they do not know. They store
// each object as a config with a name that is hidden from clients, and with its fields in labels. An object has the same
// ID in both forms, so the chunks of a release need no conversion. Fields that are newer than 0.4.0 are not stored.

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

// legacyName returns the name of an object's config.
func legacyName(o api.Object) string {
	switch o := o.(type) {
	case *api.StoredRelease:
		return folder(o.Stack) + strconv.FormatUint(o.Number, 10)
	case *api.StackOrigin:
		return folder(o.Stack) + originName
	}
	return folder(StackOf(o)) + orderName
}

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

// isSuperseded reports whether the object of a config also exists in the current form. Two requests can create it in
// both forms if the cluster version rises between them, because no index of the store spans two kinds.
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

// putLegacy stores an object as a config.
func putLegacy(tx *store.Tx, o api.Object) error {
	f := &api.File{Meta: *o.GetMeta(), Of: legacyKind, Number: 1}
	f.Spec.Name = legacyName(o)
	switch o := o.(type) {
	case *api.StoredRelease:
		text, err := json.Marshal(o.Release)
		if err != nil {
			return fmt.Errorf("encode release %d: %w", o.Number, err)
		}
		f.Size, f.Pieces = o.StateSize, o.StateChunks
		f.Spec.Labels = map[string]string{releaseLabel: string(text), filesLabel: strings.Join(o.FileIDs, " ")}
		if o.RefusedSince {
			f.Spec.Labels[refusedLabel] = "true"
		}
	case *api.StackOrigin:
		text, err := json.Marshal(o.Origin)
		if err != nil {
			return fmt.Errorf("encode the origin of stack %s: %w", o.Stack, err)
		}
		f.Spec.Labels = map[string]string{originLabel: string(text)}
	case *api.DeploymentOrder:
		f.Spec.Labels = map[string]string{lastLabel: strconv.FormatUint(o.Last, 10), winnerLabel: strconv.FormatUint(o.Winner, 10)}
	}
	return tx.Put(f)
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

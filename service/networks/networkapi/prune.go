package networkapi

import (
	"context"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	timetypes "github.com/docker/docker/api/types/time"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/service/control"
)

// Prune removes the unused networks that match the filters, and returns their
// names.
func Prune(ctx context.Context, c *control.Control, f filters.Args) ([]string, error) {
	matches, err := PruneFilter(f, c.Now())
	if err != nil {
		return nil, err
	}
	v := c.Visible()
	removed := []string{}
	for n := range v.Networks.All() {
		if n.Spec.Ingress || !matches(n.Spec.Labels, n.CreatedAt) || isUsed(v, n) {
			continue
		}
		switch err := Remove(ctx, c, n.ID); {
		case err == nil:
			removed = append(removed, n.Spec.Name)
		// The network was removed or came into use in the meantime, or the caller may not remove it.
		case errdefs.IsNotFound(err), errdefs.IsFailedPrecondition(err), errdefs.IsPermissionDenied(err):
		default:
			return removed, err
		}
	}
	return removed, nil
}

// PruneFilter returns a function that reports whether a network matches the filters of a prune request.
func PruneFilter(f filters.Args, now time.Time) (func(labels map[string]string, created time.Time) bool, error) {
	if err := control.CheckFilters(f, "label", "label!", "until"); err != nil {
		return nil, err
	}
	until, err := pruneTime(f, now)
	if err != nil {
		return nil, err
	}
	return func(labels map[string]string, created time.Time) bool {
		spared := !until.IsZero() && created.After(until) || f.Contains("label!") && f.MatchKVList("label!", labels)
		return !spared && f.MatchKVList("label", labels)
	}, nil
}

// pruneTime parses the "until" filter, which is either a timestamp or a duration before now.
func pruneTime(f filters.Args, now time.Time) (time.Time, error) {
	values := f.Get("until")
	switch {
	case len(values) == 0:
		return time.Time{}, nil
	case len(values) > 1:
		return time.Time{}, control.Invalid("more than one until filter specified")
	}
	stamp, err := parse.Timestamp(values[0], now)
	if err != nil {
		return time.Time{}, control.Invalid("invalid filter 'until=%s': %v", values[0], err)
	}
	seconds, nano, err := timetypes.ParseTimestamps(stamp, 0)
	if err != nil {
		return time.Time{}, control.Invalid("invalid filter 'until=%s': %v", values[0], err)
	}
	return time.Unix(seconds, nano), nil
}

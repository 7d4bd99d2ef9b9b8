package httpapi

import (
	"context"
	"strconv"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// awaitChange answers when the cluster state no longer has the client's index, or when the time is up. It does not say what
// has changed, so it needs no permission for any object.
func awaitChange(r *request, in feature.Query[endpoint.ChangeParams]) (endpoint.StateIndex, error) {
	within := endpoint.MaxChangeWait
	if text := in.Params.Within; text != "" {
		wanted, err := parse.Duration(text)
		if err != nil || wanted < 0 {
			return endpoint.StateIndex{}, invalid("invalid value %q for within: must be a duration such as 500ms", text)
		}
		within = min(within, wanted)
	}
	if text := in.Params.After; text != "" {
		after, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return endpoint.StateIndex{}, invalid("invalid value %q for after: must be the Index of an earlier response", text)
		}
		var kinds []api.Kind
		for kind := range store.Kinds() {
			kinds = append(kinds, kind.Name)
		}
		ctx, cancel := context.WithTimeout(r.Context(), within)
		defer cancel()
		// The only error is the end of the time, after which the client gets its own index again.
		_ = r.control.Await(ctx, func(v *store.View) bool { return v.Index != after }, kinds...)
	}
	return endpoint.StateIndex{Index: r.control.View().Index}, nil
}

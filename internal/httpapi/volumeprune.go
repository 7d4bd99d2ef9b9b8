package httpapi

import (
	"context"
	"net/http"
	"net/url"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/volume"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// anonymous matches the names that Docker engines before API 1.42 give to anonymous volumes. On those
// engines, only the name distinguishes an anonymous volume from a named volume.
var anonymous = lazyregexp.New(`^[0-9a-f]{64}$`)

// pruneAll adds the filter all=true to a volume prune request from an older client, which expects "prune" to
// remove all unused volumes.
func pruneAll(t *translation) error {
	f, err := t.filters()
	if err != nil {
		return err
	}
	f.Add("all", "true")
	return t.setFilters(t.URL.Query(), f)
}

// pruneAnonymous translates a volume prune request for an older Docker engine, whose prune would also remove
// named volumes. Named volumes are kept unless the client asked for all volumes.
func pruneAnonymous(t *translation) error {
	f, err := t.filters()
	if err != nil {
		return err
	}
	if err := f.Validate(map[string]bool{"label": true, "label!": true, "all": true}); err != nil {
		return invalid("%v", err)
	}
	all, err := f.GetBoolOrDefault("all", false)
	if err != nil {
		return invalid("%v", err)
	}
	for _, v := range f.Get("all") {
		f.Del("all", v)
	}
	if all {
		return t.setFilters(t.URL.Query(), f)
	}
	t.serve = func(w http.ResponseWriter) error {
		report, err := t.engine.pruneVolumes(t.Context(), "/v"+t.to.String(), f)
		return respond(w, report, err)
	}
	return nil
}

// pruneVolumes removes anonymous volumes one at a time. It uses the same conditions as the Docker engine's
// own prune: the volume is unused, has the driver "local", and was created without options.
func (e *engine) pruneVolumes(ctx context.Context, prefix string, f filters.Args) (*volume.PruneReport, error) {
	unused, err := filters.ToJSON(filters.NewArgs(filters.Arg("dangling", "true"), filters.Arg("driver", "local")))
	if err != nil {
		return nil, err
	}
	var have volume.ListResponse
	if err := e.getJSON(ctx, prefix+"/volumes?"+url.Values{"filters": {unused}}.Encode(), &have); err != nil {
		return nil, err
	}
	report := &volume.PruneReport{VolumesDeleted: []string{}}
	var sizes map[string]int64
	for _, v := range have.Volumes {
		if !anonymous().MatchString(v.Name) || len(v.Options) > 0 ||
			!f.MatchKVList("label", v.Labels) || f.Contains("label!") && f.MatchKVList("label!", v.Labels) {
			continue
		}
		if sizes == nil {
			sizes = e.volumeSizes(ctx, prefix)
		}
		err := e.send(ctx, http.MethodDelete, prefix+"/volumes/"+v.Name, nil)
		if errdefs.IsConflict(err) || errdefs.IsNotFound(err) {
			continue // The volume has come into use or was removed since the volumes were listed.
		}
		if err != nil {
			return nil, err
		}
		report.VolumesDeleted = append(report.VolumesDeleted, v.Name)
		report.SpaceReclaimed += uint64(max(sizes[v.Name], 0))
	}
	return report, nil
}

// volumeSizes returns the sizes of the volumes that the Docker engine reports. Errors are ignored, because an
// unknown size must not prevent a volume's removal.
func (e *engine) volumeSizes(ctx context.Context, prefix string) map[string]int64 {
	sizes := map[string]int64{}
	var usage struct{ Volumes []volume.Volume }
	if err := e.getJSON(ctx, prefix+"/system/df", &usage); err != nil {
		return sizes
	}
	for _, v := range usage.Volumes {
		if v.UsageData != nil {
			sizes[v.Name] = v.UsageData.Size
		}
	}
	return sizes
}

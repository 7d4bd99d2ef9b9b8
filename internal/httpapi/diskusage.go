package httpapi

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/container"
)

// diskSummary is the disk usage of one kind of object, in the format of the response to GET /system/df in
// Docker API 1.52 and later.
type diskSummary struct {
	ActiveCount int64             `json:",omitempty"`
	TotalCount  int64             `json:",omitempty"`
	TotalSize   int64             `json:",omitempty"`
	Reclaimable int64             `json:",omitempty"`
	Items       []json.RawMessage `json:",omitempty"`
}

func (s *diskSummary) add(size int64, active bool) {
	s.TotalCount++
	s.TotalSize += max(size, 0)
	if active {
		s.ActiveCount++
	} else {
		s.Reclaimable += max(size, 0)
	}
}

// summarizeDisk converts the disk usage response of a Docker Engine older than API 1.52 to the newer format.
// Like newer engines, it omits the older fields only for clients that request verbose output.
func summarizeDisk(t *translation) error {
	q := t.URL.Query()
	verbose, err := t.flag("verbose")
	if err != nil {
		return err
	}
	q.Del("verbose")
	t.setQuery(q)
	wanted, edit := q["type"], t.edit
	t.edit = func(ctx context.Context, answer []byte) []byte {
		if edit != nil {
			answer = edit(ctx, answer)
		}
		return newerDisk(answer, wanted, verbose)
	}
	return nil
}

// newerDisk converts a disk usage response to the API 1.52 format. wanted lists the kinds of objects to
// include; an empty list means all kinds. A response that cannot be parsed is returned unchanged.
func newerDisk(answer []byte, wanted []string, verbose bool) []byte {
	var items struct{ Images, Containers, Volumes, BuildCache []json.RawMessage }
	var usage types.DiskUsage
	out := map[string]json.RawMessage{}
	if json.Unmarshal(answer, &items) != nil || json.Unmarshal(answer, &usage) != nil || json.Unmarshal(answer, &out) != nil {
		return answer
	}
	images := diskSummary{Items: items.Images, TotalCount: int64(len(usage.Images)), TotalSize: usage.LayersSize}
	for _, i := range usage.Images {
		switch {
		case i.Containers > 0:
			images.ActiveCount++
		case i.Containers == 0 && i.Size != -1 && i.SharedSize != -1:
			images.Reclaimable += i.Size - i.SharedSize
		}
	}
	containers := diskSummary{Items: items.Containers}
	for _, c := range usage.Containers {
		containers.add(c.SizeRw, slices.Contains([]string{container.StateRunning, container.StatePaused, container.StateRestarting}, c.State))
	}
	volumes := diskSummary{Items: items.Volumes}
	for _, v := range usage.Volumes {
		if v.UsageData != nil {
			volumes.add(v.UsageData.Size, v.UsageData.RefCount != 0)
		}
	}
	cache := diskSummary{Items: items.BuildCache}
	for _, r := range usage.BuildCache {
		cache.TotalCount++
		cache.TotalSize += r.Size
		if r.InUse {
			cache.ActiveCount++
		} else if !r.Shared {
			cache.Reclaimable += r.Size
		}
	}
	for _, part := range []struct {
		kind, name string
		old        []string
		sum        diskSummary
	}{
		{"image", "ImageUsage", []string{"Images", "LayersSize"}, images},
		{"container", "ContainerUsage", []string{"Containers"}, containers},
		{"volume", "VolumeUsage", []string{"Volumes"}, volumes},
		{"build-cache", "BuildCacheUsage", []string{"BuildCache", "BuilderSize"}, cache},
	} {
		asked := len(wanted) == 0 || slices.Contains(wanted, part.kind)
		if verbose || !asked {
			for _, name := range part.old {
				delete(out, name)
			}
		}
		if !verbose {
			part.sum.Items = nil
		}
		if asked {
			out[part.name] = raw(part.sum)
		}
	}
	return raw(out)
}

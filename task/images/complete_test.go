package images

import (
	"slices"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestExportWithoutAPartIsRefused(t *testing.T) {
	layer := textBlob(digestOf([]byte("layer")), "layer")
	configText := `{"rootfs": {"diff_ids": ["unpacked"]}}`
	config := textBlob(digestOf([]byte(configText)), configText)
	manifest := `{"config": {"digest": "` + config.Digest + `"}, "layers": [{"digest": "` + layer.Digest + `"}]}`
	info := api.ImageInfo{ID: digestOf([]byte(manifest)), Manifest: true}
	all := []Blob{textBlob(info.ID, manifest), config, layer}
	if err := checkComplete(info, all); err != nil {
		t.Fatal(err)
	}
	for i, missing := range all {
		err := checkComplete(info, slices.Delete(slices.Clone(all), i, i+1))
		if err == nil || !strings.Contains(err.Error(), missing.Digest) {
			t.Errorf("without part %d, the error is %v", i, err)
		}
	}
}

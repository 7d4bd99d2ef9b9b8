package volumes_test

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

func TestImportRefusesReservedNames(t *testing.T) {
	simulate(t, 1, func(w *world) {
		for _, name := range []string{api.ProjectFilesName("shop", api.ProjectMount{Source: "./scripts"}), "shoal-copy.shop_data"} {
			_, err := volumeapi.BeginImport(w.ctx, w.Control, name, api.VolumeImport{})
			if err == nil || !strings.Contains(err.Error(), "reserves this name") {
				w.t.Errorf("import of %s: %v", name, err)
			}
		}
	})
}

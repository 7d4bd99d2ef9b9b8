package deploy

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestTooMany(t *testing.T) {
	large := api.PreviewRequest{ID: strings.Repeat("x", api.MaxBody)}
	for want, wishes := range map[string][]api.PreviewRequest{
		"": make([]api.PreviewRequest, api.MaxPreviews),
		"1001 services of the stack would change, but at most 1000 can change at once: deploy some of the services first": make([]api.PreviewRequest, api.MaxPreviews+1),
		"the specs of the 1 changed services total 4.0 MiB, but at most 4 MiB can be sent at once: deploy":                {large},
	} {
		if err := tooMany(wishes); (err == nil) != (want == "") || err != nil && !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

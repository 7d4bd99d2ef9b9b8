package standing

import (
	"fmt"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestWhichChangesMakeAWarningNew(t *testing.T) {
	refusesBuild := "policy a would refuse image " + api.BuildRepository("shop", "shop_web")
	for text, isNew := range map[string]bool{
		"compose.yaml:%d: a field is ignored":                    false,
		"service web: %d replicas write to a volume":             false,
		refusesBuild + ":%d (--registry): it is built":           false,
		refusesBuild + ":1 (--max-severity): %d vulnerabilities": true,
		"policy a would refuse image app:%d (--signed-by)":       true,
		"image app:%d is private, so deploying it from pc":       false,
		"image app:1 is private, so deploying it from pc%d":      true,
	} {
		if got := ID(fmt.Sprintf(text, 2)) != ID(fmt.Sprintf(text, 3)); got != isNew {
			t.Errorf("%s: another number makes the warning new: %t, want %t", text, got, isNew)
		}
	}
}

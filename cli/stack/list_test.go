package stack

import (
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestPreviewState(t *testing.T) {
	now := time.Now()
	p := api.StackPreview{Of: "shop", Until: now.Add(72 * time.Hour)}
	if got, want := previewState(p, now), "preview of shop, expires in 3 days"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, want := previewState(p, p.Until), "preview of shop, being removed"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

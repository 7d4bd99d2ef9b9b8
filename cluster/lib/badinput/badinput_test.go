package badinput

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/containerd/errdefs"
)

func TestReasonHasNoTextOfTheCaller(t *testing.T) {
	for want, err := range map[string]error{
		`: variable "..." has no name`:   Errorf("variable %q has no name", "=hunter2"),
		": port 80 of web, after 1s":     Errorf("port %d of %s, after %s", 80, Public("web"), time.Second),
		": label shoal.stay=...: wrong":  Errorf("label %s=%s: wrong", "shoal.stay", "hunter2"),
		": spec: arguments ... are long": fmt.Errorf("hunter2: %w", Errorf("spec: %v", Errorf("arguments %v are long", []string{"hunter2"}))),
		"":                               Errorf("%v", errors.New("hunter2")),

		": label shoal.stay is unknown or has an invalid value": Errorf("%v", errors.New("label shoal.stay=hunter2: wrong")),
	} {
		if got := Reason(err); got != "invalid request"+want || !errdefs.IsInvalidArgument(err) {
			t.Errorf("%v: got %q, want %q", err, got, "invalid request"+want)
		}
	}
}

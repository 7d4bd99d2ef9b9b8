package play

import (
	"strings"

	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
)

// Image returns the full name of an image, such as "web:1", and pushes the image if it is new. The name before
// the colon is the kind of application, as in engine.App. The image "missing" is never pushed.
func (r *Run) Image(name string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	kind, _, _ := strings.Cut(name, ":")
	if kind != "missing" && !r.pushed[name] {
		r.pushed[name] = true
		r.Registry.Push(name, outside.ImageSpec{App: "kind=" + kind, Ports: []int{80}})
	}
	return r.Registry.Host() + "/" + name
}
